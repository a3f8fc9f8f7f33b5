"""The course behind `invoke course`: lessons to read, labs to solve, and mock CKA exams.

Each lab is a file in `labs`; to add one, see docs/writing-a-lab.md. Start reading with
`practice.py`.

- The "shop" is a sample application that runs during every lab. Its "customer" sends requests to
  it, to measure the downtime.
- A lab is "open" from its preparation until its undo.
- A "domain" is a part of the CKA curriculum, such as storage. A "task" is a lab in an exam.
- A parameter `language` is 'en' or 'zh'.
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
