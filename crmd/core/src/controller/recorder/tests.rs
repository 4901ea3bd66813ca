use super::*;

/// Records events about n2, each on an occasion of its own.
fn record<const N: usize>(codes: [Code; N]) -> [Event; N] {
    let mut recorder = Recorder::default();
    codes.map(|code| {
        let mut event = Event::new(code, "n2", String::new());
        recorder.begin_local("daemon", Duration::ZERO);
        recorder.complete(&mut event);
        event
    })
}

#[test]
fn a_loss_follows_from_the_fencing_order_only_if_that_came_first() {
    let [request, order, silence, lost, fenced] = record([
        Code::FencingRequested,
        Code::FencingOrdered,
        Code::Suspected,
        Code::Lost,
        Code::Fenced,
    ]);
    assert_eq!(order.causes, [request.id]);
    assert_eq!(lost.causes, [order.id, silence.id]);
    assert_eq!(fenced.causes, [order.id]);

    let [lost, order] = record([Code::Lost, Code::FencingOrdered]);
    assert_eq!((lost.causes, order.causes), (vec![], vec![lost.id]));
}

#[test]
fn what_has_ended_is_not_blamed_for_a_later_loss() {
    for earlier in [
        [Code::FencingOrdered, Code::Fenced, Code::Joined],
        [Code::FencingNeeded, Code::FencingOrdered, Code::FencingFailed],
        [Code::Suspected, Code::PowerOn, Code::HeardAgain],
        [Code::RestartAnnounced, Code::Left, Code::Joined],
    ] {
        let [.., lost] = record([earlier[0], earlier[1], earlier[2], Code::Lost]);
        assert_eq!(lost.causes, [0; 0], "{earlier:?}");
    }
}

#[test]
fn members_give_the_same_id_only_to_what_they_all_see() {
    let id = |begin: &dyn Fn(&mut Recorder)| {
        let (mut recorder, mut event) =
            (Recorder::default(), Event::new(Code::Lost, "n3", "lost".into()));
        begin(&mut recorder);
        recorder.complete(&mut event);
        event.id
    };
    let view = |recorder: &mut Recorder| recorder.begin_shared(format_args!("view 7"));
    assert_eq!(id(&view), id(&view));
    assert_ne!(
        id(&|recorder| recorder.begin_local("a", Duration::ZERO)),
        id(&|recorder| recorder.begin_local("b", Duration::ZERO))
    );
}

#[test]
fn a_long_pause_explains_only_the_losses_that_follow_at_once() {
    let is_blamed = |duration_ms, later_s| {
        let mut recorder = Recorder::default();
        let mut pause = Event {
            duration_ms,
            interval_ms: 3300,
            ..Event::new(Code::Paused, "n1", String::new())
        };
        recorder.complete(&mut pause);
        recorder.begin_local("daemon", Duration::from_secs(later_s));
        recorder.follow(&Event::new(Code::Lost, "n2", String::new())) == [pause.id]
    };
    assert_eq!([is_blamed(8000, 1), is_blamed(8000, 60), is_blamed(1000, 1)], [true, false, false]);
}
