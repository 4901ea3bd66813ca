"""Plays the listed stories, or those of the options --story and --stories."""

import re
import tempfile
from pathlib import Path

import pytest

from .laws import judge
from .performance import perform
from .story import Story, draw


def listed() -> dict[Story, set[str]]:
    """Returns the laws that each listed story is known to break."""
    lines = (line.partition("#")[0].split() for line in Path(__file__).with_name("listed").read_text().splitlines())
    return {Story.parse(words[0]): set(words[1:]) for words in lines if words}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    options = metafunc.config.option
    try:
        if options.story:
            stories = {Story.parse(text): set() for text in options.story}
        elif options.stories is not None:
            stories = {story: set() for story in draw(options.seed, options.stories, options.match)}
        elif options.seed != 1:
            raise ValueError("--seed draws stories only together with --stories COUNT")
        else:
            stories = {story: laws for story, laws in listed().items() if re.search(options.match, str(story))}
    except (ValueError, re.error) as error:
        raise pytest.Collector.CollectError(str(error)) from None

    if not stories:
        raise pytest.Collector.CollectError("no story is selected; correct --match or --stories")
    metafunc.parametrize(("story", "known"), stories.items(), ids=map(str, stories))


@pytest.mark.timeout(3600)
def test_story(story: Story, known: set[str]) -> None:
    logs = Path(tempfile.mkdtemp(prefix="crm-story.", dir="/var/tmp"))
    (logs / "story").write_text(f"{story}\n")
    print(f"The logs are in {logs}. To replay it:\n    pytest tests/system/stories/test_stories.py --story={story}")

    broken = judge(perform(story, logs))
    verdict = "".join(f"{law}: {reasons}\n" for law, reasons in broken.items())
    (logs / "verdict").write_text(verdict)

    if broken.keys() - known:
        pytest.fail(verdict, pytrace=False)
    if broken:
        pytest.xfail(verdict)
    if known:
        pytest.fail("all laws hold now; remove them from the story's line in stories/listed", pytrace=False)
