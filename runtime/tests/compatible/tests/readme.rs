//! The example of the README: it checks itself.

#[test]
fn the_example_of_the_readme_works() {
    let run = crate::released("readme_815b648").output().unwrap();
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
}
