"""The course: lessons to read, broken clusters that learners repair, and exams.

`syllabus` reads the lessons. Each lab is a file in `labs`: what a colleague reports, which faults
cause it, and how to check that the cluster works again. `catalogue` reads these files, `practice`
breaks and checks a cluster, `questions` queries the cluster, and `exam` combines labs. To add a
lab, see docs/writing-a-lab.md.
"""
