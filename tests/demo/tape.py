"""Records the demo: docs/demo.cast in asciinema's format, and its key moments as an SVG."""

import io
import json
import re
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.terminal_theme import MONOKAI
from rich.text import Text

from tests.controlplane.paths import ROOT
from tests.demo.stage import PACE, WIDTH, DemoScreen

CAST, PICTURE = ROOT / "docs" / "demo.cast", ROOT / "docs" / "demo.svg"
_HEIGHT = 32
# How the SVG's commands begin: denied, approved, allowed and undone.
_MOMENTS = (
    "kiro$ kubectl delete namespace ",
    "bob$ kubectl countersign approve ",
    "kiro$ kubectl countersign wait ",
    "alice$ kubectl countersign undo ",
)
# What the SVG leaves out: the denial's instructions, and the review's list of objects.
_DETAILS = re.compile(r" Give a reason .*|\n\S*Resources .*(?=\nTo approve)", re.DOTALL)

# For Rich. No font is fetched.
_SVG = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {{width}} {{height}}" role="img" aria-label="{label}">
<style>
.{{unique_id}}-matrix {{{{ font: {{char_height}}px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace }}}}
.{{unique_id}}-title {{{{ font: 18px sans-serif }}}}
{{styles}}
</style>
<defs>
<clipPath id="{{unique_id}}-clip-terminal"><rect width="{{terminal_width}}" height="{{terminal_height}}"/></clipPath>
{{lines}}
</defs>
{{chrome}}
<g transform="translate({{terminal_x}}, {{terminal_y}})" clip-path="url(#{{unique_id}}-clip-terminal)">
{{backgrounds}}
<g class="{{unique_id}}-matrix">
{{matrix}}
</g>
</g>
</svg>
"""


class DemoRecording(io.StringIO):
    """Captures the demo's output.

    Its clock advances only with the pauses for the viewer, so that every recording has the same
    timestamps.
    """

    def __init__(self) -> None:
        super().__init__()
        self._now = 0.0
        self._events: list[tuple[float, str, str]] = []

    def stage(self) -> DemoScreen:
        return DemoScreen(self, PACE, colours=True, sleep=self._sleep)

    def write(self, text: str) -> int:
        self._events.append((round(self._now, 2), "o", text.replace("\n", "\r\n")))
        return len(text)

    def _sleep(self, seconds: float) -> None:
        self._now += seconds

    def save(self) -> None:
        """See https://docs.asciinema.org/manual/asciicast/v2/."""
        header = {
            "version": 2,
            "width": WIDTH,
            "height": _HEIGHT,
            "title": "Countersign: make demo, without the cluster's own time",
        }
        CAST.write_text(
            "".join(json.dumps(line, ensure_ascii=False) + "\n" for line in (header, *self._events))
        )
        PICTURE.write_text(render_svg(CAST))


def render_svg(cast: Path) -> str:
    """Returns an SVG of the key commands."""
    events: list[Any] = [json.loads(line) for line in cast.read_text().splitlines()[1:]]
    # Narration, titles and prompts begin with an empty line.
    scenes = re.split(
        r"(?=\x00\n)", "".join(f"\x00{text}" for _, _, text in events).replace("\r\n", "\n")
    )
    scenes = [scene.replace("\x00", "").strip("\n") for scene in scenes]
    texts = [Text.from_ansi(_DETAILS.sub("\n...", scene)) for scene in scenes]
    console = Console(
        record=True,
        width=WIDTH,
        height=_HEIGHT,
        file=io.StringIO(),
        force_terminal=True,
        color_system="truecolor",
    )
    for moment in _MOMENTS:
        text = next(text for text in texts if text.plain.startswith(moment))
        console.print(text, end="\n" if moment is _MOMENTS[-1] else "\n\n")
    label = "An agent's deletion is denied, approved, allowed and undone"
    template = _SVG.format(label=label)
    return console.export_svg(
        title="make demo (no nodes, so no pod is ready)",
        theme=MONOKAI,
        code_format=template,
        unique_id="demo",
    )
