"""How a cluster works, for learners. Begin with `course/catalogue.py`.

`course` has the lessons and labs, `inspect` explains the components, `dashboard` shows them live,
and `addons` runs the add-on manager.
"""
