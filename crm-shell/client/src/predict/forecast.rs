//! Where resources would run after a change of the configuration.

use crm_core::cib::Element;
use crm_core::rules::Moment;
use crm_core::scheduler::{self, Input};
use crm_core::transition::{Injections, simulate};

use super::Error;
use super::{document, now};

/// A promotion or a start may become possible only through the transition before it.
const TRANSITIONS: usize = 3;

/// The CIB after the cluster has carried out everything that this configuration asks for, if no operation fails.
pub fn settled(base: &Element, configuration: &Element) -> Result<Element, Error> {
    let mut cib = document(base, configuration)?;
    let (time, injections) = (now(), Injections::default());
    for _ in 0..TRANSITIONS {
        let schedule = scheduler::schedule(&Input::new(&cib, Moment { epoch: time, offset: 0 }));
        let known = |name: &str| schedule.plan.named(name).is_some();
        simulate(&schedule.graph, &mut cib, &known, &[], injections.missing(), time)
            .map_err(|error| Error::Simulation(error.to_string()))?;
    }
    Ok(cib)
}
