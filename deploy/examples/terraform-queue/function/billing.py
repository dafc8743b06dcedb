"""Bills one order. An order without an item fails."""

import json


def handler(event: dict[str, str], _context: object) -> None:
    print(f"Billed {json.loads(event['order'])['item']}")
