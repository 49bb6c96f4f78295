"""Schedules inspections and reads their results (INS). `docs/design/inspection.md` describes the whole."""
