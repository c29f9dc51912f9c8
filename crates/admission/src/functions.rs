//! The functions that Kubernetes adds to CEL: IP addresses, CIDRs, durations, lists and strings.
//! Invariant: every function that a shipped rule calls is here or in the CEL library; a test checks that.

use std::net::IpAddr;
use std::sync::Arc;

use cel::extractors::This;
use cel::objects::Opaque;
use cel::{Context, ExecutionError, Value};
use ipnet::IpNet;

use crate::schema::quoted;

type Unary = fn(&Value) -> Result<Value, String>;
type Binary = fn(&Value, &Value) -> Result<Value, String>;

pub(crate) const UNARY: [(&str, Unary); 12] = [
    ("isIP", |v| Ok(Value::Bool(ip(v).is_ok()))),
    ("isCIDR", |v| Ok(Value::Bool(cidr(v).is_ok()))),
    ("ip", |v| Ok(Typed::Ip(ip(v)?).into())),
    ("cidr", |v| Ok(Typed::Cidr(cidr(v)?).into())),
    ("family", |v| {
        Ok(Value::Int(if ip(v)?.is_ipv4() { 4 } else { 6 }))
    }),
    ("masked", |v| Ok(Typed::Cidr(cidr(v)?.trunc()).into())),
    ("prefixLength", |v| {
        Ok(Value::Int(cidr(v)?.prefix_len().into()))
    }),
    ("duration", |v| {
        Ok(Typed::Milliseconds(milliseconds(v)?).into())
    }),
    ("getMilliseconds", |v| Ok(Value::Int(milliseconds(v)?))),
    ("getSeconds", |v| Ok(Value::Int(milliseconds(v)? / 1000))),
    ("min", |v| extreme(v, |next, best| next < best)),
    ("max", |v| extreme(v, |next, best| next > best)),
];

pub(crate) const BINARY: [(&str, Binary); 5] = [
    ("containsIP", |a, b| {
        Ok(Value::Bool(cidr(a)?.contains(&ip(b)?)))
    }),
    ("containsCIDR", |a, b| {
        Ok(Value::Bool(cidr(a)?.contains(&cidr(b)?)))
    }),
    ("indexOf", |a, b| {
        Ok(index(list(a)?.iter().position(|item| item == b)))
    }),
    ("lastIndexOf", |a, b| {
        Ok(index(list(a)?.iter().rposition(|item| item == b)))
    }),
    ("split", |a, b| {
        Ok(text(a)?.split(text(b)?).collect::<Vec<_>>().into())
    }),
];

/// The standard functions and Kubernetes' additions.
pub(crate) fn context() -> Context<'static, 'static> {
    let mut context = Context::default();
    // Adding fails only if the library has a function of that name, which rules then use.
    for (name, function) in UNARY {
        drop(context.add_function(name, move |This(this): This<Value>| {
            function(&this).map_err(|error| ExecutionError::function_error(name, error))
        }));
    }
    for (name, function) in BINARY {
        drop(
            context.add_function(name, move |This(this): This<Value>, other: Value| {
                function(&this, &other).map_err(|error| ExecutionError::function_error(name, error))
            }),
        );
    }
    context
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Typed {
    Ip(IpAddr),
    Cidr(IpNet),
    Milliseconds(i64),
}

impl Opaque for Typed {
    fn runtime_type_name(&self) -> &str {
        match self {
            Self::Ip(_) => "net.IP",
            Self::Cidr(_) => "net.CIDR",
            Self::Milliseconds(_) => "time.Duration",
        }
    }
}

impl From<Typed> for Value {
    fn from(typed: Typed) -> Self {
        Self::Opaque(Arc::new(typed))
    }
}

fn typed(value: &Value) -> Option<Typed> {
    let Value::Opaque(opaque) = value else {
        return None;
    };
    opaque.downcast_ref().copied()
}

fn text(value: &Value) -> Result<&str, String> {
    let Value::String(text) = value else {
        return Err("expected a string".to_owned());
    };
    Ok(text)
}

fn list(value: &Value) -> Result<&[Value], String> {
    let Value::List(list) = value else {
        return Err("expected a list".to_owned());
    };
    Ok(list)
}

/// Kubernetes allows neither leading zeros nor IPv4-mapped IPv6 addresses.
fn strict_ip(text: &str) -> Option<IpAddr> {
    text.parse()
        .ok()
        .filter(|ip: &IpAddr| ip.to_canonical() == *ip)
}

fn ip(value: &Value) -> Result<IpAddr, String> {
    match typed(value) {
        Some(Typed::Ip(ip)) => Ok(ip),
        Some(Typed::Cidr(cidr)) => Ok(cidr.addr()),
        Some(Typed::Milliseconds(_)) | None => {
            let text = text(value)?;
            strict_ip(text).ok_or_else(|| format!("{} is not an IP address", quoted(text)))
        }
    }
}

fn cidr(value: &Value) -> Result<IpNet, String> {
    if let Some(Typed::Cidr(cidr)) = typed(value) {
        return Ok(cidr);
    }
    let text = text(value)?;
    let parsed = text.split_once('/').and_then(|(ip, digits)| {
        let length = digits
            .parse::<u8>()
            .ok()
            .filter(|length| length.to_string() == digits)?;
        IpNet::new(strict_ip(ip)?, length).ok()
    });
    parsed.ok_or_else(|| format!("{} is not a CIDR", quoted(text)))
}

fn milliseconds(value: &Value) -> Result<i64, String> {
    if let Some(Typed::Milliseconds(count)) = typed(value) {
        return Ok(count);
    }
    let text = text(value)?;
    // kube's parser keeps fractions of a second, but panics on a sign in the middle and on overflow.
    let seconds = api::duration::seconds(text.strip_prefix(['+', '-']).unwrap_or(text));
    let is_valid = seconds.is_ok_and(|seconds| seconds <= i64::MAX.unsigned_abs() / 1_000_000_000);
    let duration = is_valid
        .then(|| text.parse::<kube::core::Duration>().ok())
        .flatten();
    let count = duration.and_then(|duration| {
        let count = i64::try_from(std::time::Duration::from(duration).as_millis()).ok()?;
        Some(if duration.is_negative() {
            -count
        } else {
            count
        })
    });
    count.ok_or_else(|| format!("{} is not a duration such as 9s or 1m30s", quoted(text)))
}

fn extreme(value: &Value, is_better: fn(&Value, &Value) -> bool) -> Result<Value, String> {
    let best = list(value)?
        .iter()
        .reduce(|best, next| if is_better(next, best) { next } else { best });
    best.cloned().ok_or_else(|| "the list is empty".to_owned())
}

fn index(position: Option<usize>) -> Value {
    Value::Int(position.and_then(|at| i64::try_from(at).ok()).unwrap_or(-1))
}
