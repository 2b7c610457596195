//! Tells the program and its tests whether they are built without the optimizer. Cargo says that only to this script.

fn main() {
    println!("cargo::rerun-if-changed=scripts/build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimized)");

    if std::env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimized");
    }
}
