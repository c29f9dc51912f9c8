//! Compiles the BPF programs. Without clang, the object is empty, and the cache reports that it is unavailable.

use std::env;
use std::error::Error;
use std::path::Path;
use std::process::Command;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=bpf");
    println!("cargo::rerun-if-env-changed=CLANG");
    println!("cargo::rerun-if-env-changed=NOVERLAY_REQUIRE_BPF");
    let object = Path::new(&env::var("OUT_DIR")?).join("cache.o");
    let Err(error) = compile(&object) else {
        return Ok(());
    };
    if env::var_os("NOVERLAY_REQUIRE_BPF").is_some() {
        return Err(error);
    }
    println!("cargo::warning=the node-agent will have no connection cache: {error}");
    // A file that never exists, so that the next build finds a newly installed clang.
    println!("cargo::rerun-if-changed=missing-clang");
    Ok(std::fs::write(object, [])?)
}

fn compile(object: &Path) -> Result<(), Box<dyn Error>> {
    let clang = env::var("CLANG").unwrap_or_else(|_| "clang".to_owned());
    let target = match env::var("CARGO_CFG_TARGET_ENDIAN")?.as_str() {
        "big" => "bpfeb",
        _ => "bpfel",
    };
    let output = Command::new(&clang)
        // Later versions spill 32-bit registers. Without CAP_PERFMON, Linux 6.12 rejects that in a slot that has held a pointer.
        .args(["-target", target, "-mcpu=v2", "-O2", "-Wall", "-Wextra"])
        .args(["-ffreestanding", "-nostdinc", "-fno-strict-aliasing"])
        // The maps' types come from the debug information, which must not depend on the directory.
        .args(["-g", "-fdebug-compilation-dir=.", "-c", "bpf/cache.c", "-o"])
        .arg(object)
        .output()
        .map_err(|error| format!("cannot run {clang}: {error}"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
        return Err(format!("{clang} failed: {message}").into());
    }
    Ok(())
}
