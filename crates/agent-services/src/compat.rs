//! Released items that have a successor. No product code calls them.

use agent_core::Context;

use crate::{Inputs, NodeReceiver, Options, Task, UnderlayReceiver, run};

/// Starts the component with the default [`Inputs`].
///
/// # Errors
/// If the metrics cannot be registered.
#[deprecated(note = "use `run`")]
pub fn start(
    context: &Context,
    options: Options,
) -> Result<(impl Task + use<>, impl Task + use<>), prometheus::Error> {
    run(context, Inputs::new(options))
}

/// Also sets [`Inputs::node`].
///
/// # Errors
/// If the metrics cannot be registered.
#[deprecated(note = "use `run`")]
pub fn start_on(
    context: &Context,
    options: Options,
    node: NodeReceiver,
) -> Result<(impl Task + use<>, impl Task + use<>), prometheus::Error> {
    run(
        context,
        Inputs {
            node,
            ..Inputs::new(options)
        },
    )
}

/// Also sets [`Inputs::underlay`].
///
/// # Errors
/// If the metrics cannot be registered.
#[deprecated(note = "use `run`")]
pub fn start_with_underlay(
    context: &Context,
    options: Options,
    node: NodeReceiver,
    underlay: UnderlayReceiver,
) -> Result<(impl Task + use<>, impl Task + use<>), prometheus::Error> {
    let mut inputs = Inputs::new(options);
    (inputs.node, inputs.underlay) = (node, underlay);
    run(context, inputs)
}
