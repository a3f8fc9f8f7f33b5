"""The course behind `kubedrill course`: lessons to read, labs to solve, and mock CKA exams.

Each lab is a file in `labs`; to add one, see CONTRIBUTING.md. Start reading with
`practice.py`.

- The "shop" is a sample application that runs during every lab. Its "customer" sends requests to
  it, to measure the downtime.
- A lab is "open" from its preparation until its undo.
- A "domain" is a part of the CKA curriculum, such as storage. A "task" is a lab in an exam.
- A parameter `language` is 'en' or 'zh'.
"""
