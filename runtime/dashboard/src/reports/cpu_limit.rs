//! Reads the CPU limit of the process's control group. The standard library rounds it to whole cores.

use std::path::Path;

/// The smallest limit of the group and its parents in cores, in cgroup v2 or v1. `None` if the process has no more cores than that.
pub(super) fn cpu_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<f64> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<f64> {
        cpu_limit(&|path| match path.strip_prefix("/sys/fs/cgroup") {
            Ok(path) => files.iter().find(|it| Path::new(it.0) == path).map(|it| format!("{}\n", it.1)),
            Err(_) if path.ends_with("status") => Some("Cpus_allowed:\t00000000,0000000f\n".to_owned()),
            Err(_) => Some(groups.to_owned()),
        })
    }

    #[test]
    fn the_smallest_limit_below_the_cores_counts_with_its_fraction() {
        assert_eq!(limit("0::/a/b", &[("a/b/cpu.max", "max 100000")]), None);
        assert_eq!(limit("0::/", &[("cpu.max", "450000 100000")]), None);
        assert_eq!(limit("0::/a/b", &[("a/b/cpu.max", "200 100"), ("a/cpu.max", "150 100")]), Some(1.5));
        let period = ("cpu/cpu.cfs_period_us", "100000");
        assert_eq!(limit("3:cpu,cpuacct:/task", &[("cpu/cpu.cfs_quota_us", "-1"), period]), None);
        assert_eq!(limit("3:cpu,cpuacct:/task", &[("cpu/cpu.cfs_quota_us", "50000"), period]), Some(0.5));
    }
}
