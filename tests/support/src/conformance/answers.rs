//! What Pacemaker 3.0.2 says of random clusters, each answer as one number: a cluster follows from its seed, so
//! that nothing else has to be kept.

use super::{Answer, Question, Shape};

/// What is asked about each cluster; ours is told the release, too.
pub fn plain_question(release: Option<&str>) -> Question {
    let words = release.into_iter().flat_map(|release| ["--release", release]);
    let words = words.chain(["-S", "-s", "-G", "@graph.xml"]);
    Question { words: words.map(str::to_string).collect() }
}

/// A number that is another one, in all probability, if anything is: the exit code, the text with all scores,
/// or the actions and orderings of the graph.
///
/// # Errors
/// The graph cannot be read.
pub fn fingerprint(answer: &Answer) -> Result<u64, String> {
    let graph = answer.files.get("graph.xml").map_or("", String::as_str);
    let shape = Shape::read(graph)?;
    let text = [answer.exit.to_string(), answer.out.clone()].into_iter();
    let text = text.chain(shape.actions).chain(shape.orderings);
    // FNV-1a: the same on every machine and with every compiler.
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let lines = text.flat_map(|line| line.into_bytes().into_iter().chain([b'\n']));
    Ok(lines.fold(0xcbf2_9ce4_8422_2325, step))
}

#[cfg(test)]
mod tests {
    use super::{Answer, fingerprint};

    #[test]
    fn every_part_of_an_answer_changes_the_number() {
        let graph = |task: &str| {
            let text = format!(
                "<transition_graph><synapse id='0'><action_set><pseudo_event id='1' operation='{task}' \
                 operation_key='x_{task}_0'/></action_set><inputs/></synapse></transition_graph>"
            );
            [("graph.xml".to_string(), text)].into()
        };
        let number = |exit, out: &str, task| {
            fingerprint(&Answer { exit, out: out.into(), files: graph(task), ..Answer::default() })
        };
        let first = number(0, "a\n", "start");
        assert!(first.is_ok());
        for other in
            [number(1, "a\n", "start"), number(0, "b\n", "start"), number(0, "a\n", "stop")]
        {
            assert_ne!(first, other);
        }
    }
}
