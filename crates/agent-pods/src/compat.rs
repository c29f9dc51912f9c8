//! Released items that have a successor. No product code calls them.

use agent_core::Context;
use agent_egress::EgressIps;
use agent_policy::fabric::Guarded;

use crate::{Inputs, Options, StartError, run};

/// Starts the component with the default [`Inputs`].
///
/// # Errors
/// If the socket or the subscription to link events cannot be created.
#[deprecated(note = "use `run`")]
pub fn start(
    context: &Context,
    options: Options,
) -> Result<impl Future<Output = ()> + Send + use<>, StartError> {
    run(context, Inputs::new(options))
}

/// Also sets [`Inputs::egress`].
///
/// # Errors
/// If the socket or the subscription to link events cannot be created.
#[deprecated(note = "use `run`")]
pub fn start_with_egress(
    context: &Context,
    options: Options,
    egress: Option<EgressIps>,
) -> Result<impl Future<Output = ()> + Send + use<>, StartError> {
    run(
        context,
        Inputs {
            egress,
            ..Inputs::new(options)
        },
    )
}

/// Also sets [`Inputs::guarded`].
///
/// # Errors
/// If the socket or the subscription to link events cannot be created.
#[deprecated(note = "use `run`")]
pub fn start_with_guard(
    context: &Context,
    options: Options,
    egress: Option<EgressIps>,
    guarded: Option<Guarded>,
) -> Result<impl Future<Output = ()> + Send + use<>, StartError> {
    let mut inputs = Inputs::new(options);
    (inputs.egress, inputs.guarded) = (egress, guarded);
    run(context, inputs)
}
