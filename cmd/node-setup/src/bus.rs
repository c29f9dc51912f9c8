//! Calls the host's systemd services over D-Bus, with `busctl`.
//! Invariant: without `--system-bus`, no bus is contacted, and no call starts a service.

use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::options::Host;
use crate::system::{command, output};

/// `busctl` with its first arguments.
pub(crate) fn request(host: &Host, words: &str) -> Result<Command> {
    let socket = host
        .system_bus
        .as_ref()
        .context("--system-bus is not set")?;
    let mut request = command(&format!(
        "busctl --json=short --auto-start=no --timeout=10 -- {words}"
    ));
    request.env(
        "DBUS_SYSTEM_BUS_ADDRESS",
        format!("unix:path={}", socket.display()),
    );
    Ok(request)
}

/// The first value of a method's reply.
pub(crate) fn call(host: &Host, words: &str) -> Result<Value> {
    let reply: Value =
        serde_json::from_str(&output(&mut request(host, &format!("call {words}"))?)?)?;
    let value = reply.pointer("/data/0").cloned();
    value.with_context(|| format!("empty reply to {words}"))
}

pub(crate) fn is_running(host: &Host, service: &str) -> bool {
    let question = format!("org.freedesktop.DBus / org.freedesktop.DBus NameHasOwner s {service}");
    call(host, &question).is_ok_and(|answer| answer == true)
}
