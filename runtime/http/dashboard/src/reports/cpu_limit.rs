//! Reads the CPU limit of the process's control group. The standard library rounds it to whole cores.

use std::path::Path;

/// The smallest limit of the group and its parents in cores, in cgroup v2 or v1. `None` if the process has no more cores than that.
pub fn cpu_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<f64> {
    let mut least = f64::INFINITY;
    for line in read(Path::new("/proc/self/cgroup"))?.lines() {
        let Some((controllers, group)) = line.split_once(':').and_then(|it| it.1.split_once(":/")) else {
            continue;
        };
        let (root, files): (_, &[&str]) = match controllers {
            "" => ("/sys/fs/cgroup", &["cpu.max"]),
            _ if controllers.split(',').any(|it| it == "cpu") => {
                ("/sys/fs/cgroup/cpu", &["cpu.cfs_quota_us", "cpu.cfs_period_us"])
            }
            _ => continue,
        };
        for group in Path::new(group).ancestors() {
            let folder = Path::new(root).join(group);
            let texts: Vec<_> = files.iter().filter_map(|file| read(&folder.join(file))).collect();
            least = least.min(quota_in_cores(&texts.join(" ")).unwrap_or(least));
        }
    }
    let status = read(Path::new("/proc/self/status"))?;
    let mask = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed:"))?;
    let cores: u32 = mask.chars().filter_map(|digit| digit.to_digit(16)).map(u32::count_ones).sum();
    (least < f64::from(cores)).then_some(least)
}

/// `text` has the quota and its period. Without a limit, the quota is `max` or -1.
fn quota_in_cores(text: &str) -> Option<f64> {
    let mut numbers = text.split_whitespace().map(|it| it.parse::<u32>().ok().map(f64::from));
    Some(numbers.next()?? / numbers.next()??)
}
