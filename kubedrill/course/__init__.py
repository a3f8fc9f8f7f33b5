"""The course behind `invoke course`: lessons to read, labs to solve, and mock CKA exams.

A "lab" is an exercise in which a learner repairs a cluster that was broken on purpose. Each lab is
a file in `labs` that says what a colleague reports, which faults cause the problem, and how to
check that the cluster works again. To add a lab, see docs/writing-a-lab.md.

The module `syllabus` reads the lessons, and `catalogue` reads the labs. `practice` breaks a cluster
and checks the repair, `questions` runs a single check, and `exam` combines several labs.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Released names that have moved to other modules.
_MOVED = {
    "Command": "kubedrill.course.syllabus:LessonCommand",
    "InvalidSpec": "kubedrill.course.syllabus",
    "LANGUAGES": "kubedrill.course.syllabus",
    "LESSONS": "kubedrill.course.syllabus",
    "Lesson": "kubedrill.course.syllabus",
    "contents": "kubedrill.course.syllabus",
    "language": "kubedrill.course.syllabus",
    "lesson": "kubedrill.course.syllabus",
    "lesson_page": "kubedrill.course.syllabus",
    "lessons": "kubedrill.course.syllabus",
    "nearest": "kubedrill.course.syllabus:did_you_mean",
    "on_cluster": "kubedrill.course.syllabus",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
