//! `noverlay` (also `kubectl noverlay`): arguments in, exit status out; everything else is wired in `lib.rs`.

fn main() -> std::process::ExitCode {
    noverlay::main(noverlay::arguments(std::env::args_os()))
}
