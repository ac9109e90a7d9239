"""Draws the chart of docs/performance.md from its first table: python3 xtask/manual/chart.py > docs/speed.svg"""

from pathlib import Path

PAGE = Path(__file__).resolve().parents[2] / "docs/performance.md"
# The start of a row of the table, and the title of its panel.
PANELS = {
    "pulls/s of a changed record": "Reads a second",
    "pushes/s, 64 clients": "Writes a second",
}
SYSTEMS = {"Holdfast": "#2149c9", "etcd": "#98a2b3", "Vault": "#98a2b3"}
PANEL_WIDTH = 290
LABEL_WIDTH = 66
BAR_WIDTH_MAX = 160
ROW_HEIGHT = 28


def figures(row_start: str) -> list[int]:
    row = next(line for line in PAGE.read_text().splitlines() if line.startswith(f"| {row_start}"))
    cells = row.split("|")[2 : 2 + len(SYSTEMS)]
    return [int(cell.replace(",", "")) for cell in cells]


def draw_panel(left: int, title: str, values: list[int]) -> None:
    print(f'<text x="{left}" y="28" font-weight="bold">{title}</text>')
    for row, ((system, colour), value) in enumerate(zip(SYSTEMS.items(), values)):
        top = 42 + row * ROW_HEIGHT
        width = round(BAR_WIDTH_MAX * value / max(values))
        print(f'<text x="{left}" y="{top + 15}">{system}</text>')
        print(f'<rect x="{left + LABEL_WIDTH}" y="{top}" width="{width}" height="20" rx="3" fill="{colour}"/>')
        print(f'<text x="{left + LABEL_WIDTH + width + 6}" y="{top + 15}">{value:,}</text>')


size = f'width="{16 + PANEL_WIDTH * len(PANELS)}" height="136"'
print(f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#172033">')
print(f'<rect {size} rx="8" fill="#fff"/>')
for number, (row_start, title) in enumerate(PANELS.items()):
    draw_panel(16 + number * PANEL_WIDTH, title, figures(row_start))
print("</svg>")
