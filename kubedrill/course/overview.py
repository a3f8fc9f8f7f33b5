"""The first page of the course, with the learner's progress by domain, and the page of one domain."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from kubedrill.course import curriculum, pages
from kubedrill.course.catalogue import Repair
from kubedrill.course.syllabus import Lesson

# What `invoke course` takes for the list of lessons.
LESSONS = "lessons"
_BAR = 10
_WORDS = {
    "en": {
        "head": "Labs: {} of {} solved (*)",
        "domain": "[{}] {}: {} of {}; {} % of the exam",
        "lessons": "{}: read them in this order",
        "more": "more: invoke course DOMAIN|LAB|LESSON|lessons; in Chinese: --language zh",
        "how": "next lab: invoke course --break [LAB]; an exam: invoke course --exam",
        "topics": "Topics: {}",
    },
    "zh": {
        "head": "实验：已解决 {} 个（*），共 {} 个",
        "domain": "[{}] {}：{}/{}；占考试的 {} %",
        "lessons": "{}：请按这个顺序阅读",
        "more": "详情：invoke course 领域|实验|课程|lessons；英文：--language en",
        "how": "下一个实验：invoke course --break [实验]；考试：invoke course --exam",
        "topics": "主题：{}",
    },
}


def first_page(
    labs: Sequence[Repair], lessons: Sequence[Lesson], solved: Mapping[str, float], language: str
) -> Iterator[str]:
    """Yield the names of all labs by domain, and those of the lessons. They fit a screen."""
    words = _WORDS[language]
    yield words["head"].format(sum(one.name in solved for one in labs), len(labs))
    for domain in curriculum.domains().values():
        own = [one.name for one in labs if one.domain.name == domain.name]
        done = sum(name in solved for name in own)
        bar = ("#" * (_BAR * done // len(own) or min(done, 1))).ljust(_BAR, ".")
        yield words["domain"].format(bar, _named(domain.name, domain.title[language]), done, len(own), domain.weight)
        yield "  " + " ".join(f"{name}*" if name in solved else name for name in own)
    yield words["lessons"].format(_named(LESSONS, {"en": LESSONS, "zh": "课程"}[language]))
    yield "  " + " ".join(one.name for one in lessons)
    yield words["more"]
    yield words["how"]


def _named(word: str, title: str) -> str:
    """Return a title with the word that the command takes for it."""
    return title.capitalize() if title.lower() == word else f"{title} ({word})"


def domain_page(name: str, labs: Sequence[Repair], solved: Mapping[str, float], language: str) -> Iterator[str]:
    """Yield the topics of a domain, and its labs with their titles."""
    domain = curriculum.domains()[name]
    yield _WORDS[language]["topics"].format("; ".join(topic[language] for topic in domain.topics.values()))
    yield from pages.contents([one for one in labs if one.domain.name == name], solved, language)
