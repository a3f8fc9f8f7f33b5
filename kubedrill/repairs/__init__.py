"""Labs: broken clusters that learners repair, and tasks that they carry out.

Each lab is a file in `labs`: what a colleague reports, which faults cause it, and how to ask the cluster whether it
works again. `catalogue` reads these files, `practice` breaks and checks a cluster, `questions` asks the cluster, and
`exam` combines labs. To add a lab, see docs/writing-a-lab.md.
"""
