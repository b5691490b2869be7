// The check of links in `stratalog doctor`.
import { durationText, namesText, verdictsOf, type Finding } from '../../../cli/doctor/finding.ts'
import { isHarmless } from '../core/problems.ts'
import { CHOSEN, isLive } from '../core/status.ts'
import type { LinkStatus, Problem } from '../ports/links.ts'

/** The alert has the same limit. */
const BEHIND_SECONDS = 60

const { ok, skip, warn, fail } = verdictsOf('links')

const failure = (subject: string, { cause, remedy }: Problem): Finding =>
  fail(`${subject}: ${cause}`, `${remedy.replace(/^./, (first) => first.toUpperCase())}.`)

function judgeLink(link: LinkStatus): Finding {
  const { name, state, lagSeconds, cutAgeSeconds, notes } = link
  const subject = `The link ${name}`
  const look = `See 'stratalog link status ${name}'.`
  const stopped = link.topics.filter(({ problem }) => problem !== null && !isHarmless(problem))
  const [first] = stopped
  if (link.problem !== null) return failure(`${subject} waits`, link.problem)
  if (first?.problem) {
    const text = `${subject} has stopped ${namesText(stopped.map((topic) => topic.name))}`
    return stopped.length === 1 ? failure(text, first.problem) : fail(text, look)
  }
  if (state === 'paused')
    return warn(`${subject} is paused`, `Run 'stratalog link resume ${name}'.`)
  if (state === 'deleted') return warn(`${subject} is deleted, and has left mirrors`, look)
  if (!isLive(state)) return ok(`${subject} is ${state}`)
  if (lagSeconds === null || cutAgeSeconds === null)
    return warn(`${subject} has not caught up`, look)
  const seconds = Math.max(lagSeconds, cutAgeSeconds)
  const text = `${subject} is ${durationText(seconds * 1000)} behind`
  if (seconds > BEHIND_SECONDS) return warn(text, look)
  const note = notes.find((one) => !Object.values(CHOSEN).some((start) => one.startsWith(start)))
  if (note !== undefined) return warn(`${subject} has a note: ${note}`, look)
  return ok(notes.length === 0 ? text : `${text}, and its status has ${notes.length} note(s)`)
}

/** Returns one finding for each link, or one for the failure to list them. */
export const judgeLinks = (links: readonly LinkStatus[] | Error): Finding[] =>
  links instanceof Error
    ? [skip(links.message, "Run 'stratalog link list'.")]
    : links.map(judgeLink)
