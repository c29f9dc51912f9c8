//! Decodes one item of a rule's ports, in the form of each API.

use plan_policy::{PolicyPort, PortMatch, Protocol};

use super::fields::{Decoded, Field};

pub(super) fn cluster(item: &Field<'_>) -> Decoded<Vec<PolicyPort>> {
    let (name, field) = item.choice(&["tcp", "udp", "sctp", "destinationNamedPort"])?;
    let Some(protocol) = Protocol::ALL.into_iter().find(|p| p.ovn_name() == name) else {
        return named(&field);
    };
    field.only(&["destinationPort"])?;
    let destination = field.get("destinationPort");
    let port = if destination.is_absent() {
        PortMatch::Any
    } else {
        match destination.choice(&["number", "range"])? {
            ("number", number) => range(&number, &number)?,
            (_, both) => range(&both.get("start"), &both.get("end"))?,
        }
    };
    Ok(vec![PolicyPort { protocol, port }])
}

pub(super) fn admin(item: &Field<'_>) -> Decoded<Vec<PolicyPort>> {
    let (name, field) = item.choice(&["portNumber", "portRange", "namedPort"])?;
    let port = match name {
        "portNumber" => range(&field.get("port"), &field.get("port"))?,
        "portRange" => range(&field.get("start"), &field.get("end"))?,
        _ => return named(&field),
    };
    with_protocol(&field.get("protocol"), port)
}

pub(super) fn firewall(item: &Field<'_>) -> Decoded<Vec<PolicyPort>> {
    item.only(&["protocol", "port"])?;
    let number = item.get("port");
    let port = if number.is_absent() {
        PortMatch::Any
    } else {
        range(&number, &number)?
    };
    with_protocol(&item.get("protocol"), port)
}

fn with_protocol(field: &Field<'_>, port: PortMatch) -> Decoded<Vec<PolicyPort>> {
    use Protocol::{Sctp, Tcp, Udp};
    let protocol = if field.is_absent() {
        Tcp
    } else {
        field.one_of(&[("TCP", Tcp), ("UDP", Udp), ("SCTP", Sctp)])?
    };
    Ok(vec![PolicyPort { protocol, port }])
}

fn range(first: &Field<'_>, last: &Field<'_>) -> Decoded<PortMatch> {
    let first = first.number(1, u16::MAX)?;
    Ok(PortMatch::Range(first, last.number(first, u16::MAX)?))
}

/// The container port determines the protocol.
fn named(field: &Field<'_>) -> Decoded<Vec<PolicyPort>> {
    let name = field.text()?;
    let port = |protocol| PolicyPort {
        protocol,
        port: PortMatch::Named(name.to_owned()),
    };
    Ok(Protocol::ALL.map(port).into())
}
