//! Dampened attributes that all members change at random times, on a network that is slower than the delay.

use std::collections::BTreeMap;

use super::*;

#[test]
fn the_last_dampened_value_of_every_node_takes_effect() {
    seeds::run(0..20, 4, |seed| {
        let mut w = World::whole(3, seed);
        (1..=3).for_each(|n| w.boot(NodeId(n)));
        w.run_for(5_000);
        w.rest();
        w.disturb(5, 0, 10_000);
        for round in 0..10 {
            let mut last = BTreeMap::new();
            for step in 0..8 {
                let (node, value) = (w.any_up().unwrap(), format!("{round}.{step}"));
                w.set_dampened(node, "pingd", &value, 10);
                last.insert(node, value);
                let time = w.random(30);
                w.run_for(time);
            }
            w.run_for(3_000);
            for (node, value) in last {
                assert_eq!(w.attribute(node, "pingd"), Some(value));
            }
        }
    });
}
