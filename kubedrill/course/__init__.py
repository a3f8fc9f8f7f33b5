"""The course: lessons to read, broken clusters that learners repair, and exams.

`syllabus` reads the lessons. Each lab is a file in `labs`: what a colleague reports, which faults
cause it, and how to check that the cluster works again. `catalogue` reads these files, `practice`
breaks and checks a cluster, `questions` queries the cluster, and `exam` combines labs. To add a
lab, see docs/writing-a-lab.md.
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
    "nearest": "kubedrill.course.syllabus",
    "on_cluster": "kubedrill.course.syllabus",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
