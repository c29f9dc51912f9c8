//! Compiles the library. It links to nothing, so it loads with any C library.

use std::error::Error;
use std::process::Command;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=bfd-optional.c");
    let library = format!("{}/bfd-optional.so", std::env::var("OUT_DIR")?);
    let status = Command::new("cc")
        .args(["-Wall", "-Werror", "-shared", "-fPIC", "-nostdlib", "-s"])
        .args(["-o", &library, "bfd-optional.c"])
        .status()?;
    if !status.success() {
        return Err(format!("cc cannot build {library}: {status}").into());
    }
    Ok(())
}
