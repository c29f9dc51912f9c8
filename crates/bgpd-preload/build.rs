//! Compiles the libraries. They link to nothing, so they load with any C library.

use std::error::Error;
use std::process::Command;

fn main() -> Result<(), Box<dyn Error>> {
    compile("bfd-optional")?;
    compile("graceful-restart")?;
    compile("test-bfdd")?;
    compile("bfd-silent-delete")
}

fn compile(name: &str) -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={name}.c");
    let library = format!("{}/{name}.so", std::env::var("OUT_DIR")?);
    let status = Command::new("cc")
        .args(["-Wall", "-Werror", "-shared", "-fPIC", "-nostdlib", "-s"])
        .args(["-o", &library, &format!("{name}.c")])
        .status()?;
    if !status.success() {
        return Err(format!("cc cannot build {library}: {status}").into());
    }
    Ok(())
}
