//! The CPU limit in the files of a control group.

use std::path::Path;

use synod_app::dashboard::internal::cpu_limit;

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
