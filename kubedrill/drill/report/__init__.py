"""Write the reports of drills: an HTML page and JUnit XML per run, an index, and trends.

Every report can be generated again from the data that the package `results` stores. Start reading
with `writer.py`, then `page.py`.

A "figure" is one measured quantity of a run, except in Plotly's sense of a chart. In charts, a
colour such as '$failed' is a name that assets/timeline.js looks up in the style sheet, so that
light and dark colours are defined in one place.
"""
