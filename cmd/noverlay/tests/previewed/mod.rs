//! More commands and kinds that work on a previewed cluster. They share one test program.

mod converted;
mod kinds;
mod ranges;
mod routers;
