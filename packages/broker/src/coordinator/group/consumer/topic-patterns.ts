/**
 * Subscriptions by regular expression. The syntax is RE2's, so matching takes linear time. Expressions are resolved in
 * slices between the turns of the event loop. A topic matches if the expression matches its whole name, it is not
 * internal, and the member whose heartbeat started the resolution may describe it.
 */

import { type ClientPattern, clientPattern, patternSize } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { type BackgroundWork, type Step, step } from '../../runtime/state-machine.ts'
import type { Caller } from '../group.ts'
import type { GroupContext } from './consumer-group-context.ts'
import { GroupDraft } from './consumer-group-draft.ts'
import type { GroupState, ResolvedRegex } from './consumer-group-state.ts'
import { metadataHashOf } from './metadata-hash.ts'

/** The shortest time between two resolutions of a group's expressions. */
const REFRESH_MS_MIN = 10_000
/**
 * In one slice of work, steps of expressions that are compared with a name. Most matches take microseconds, and few steps. One with
 * thousands of steps may take milliseconds, and is a slice of its own.
 */
const STEPS_PER_SLICE = 1000
/** What every match costs, however short the expression is. */
const STEPS_MIN = 12
/** What may be missing or come again costs more. */
const STEPS_PER_CHOICE = 5

/**
 * Resolves all expressions of the group together, so that they cause one rebalance. Only one resolution runs at a time.
 */
export function refreshRegexes(
  context: GroupContext,
  draft: GroupDraft,
  caller: Caller,
  nowMs: number,
): BackgroundWork[] {
  const { state, soft, environment, groupId } = context
  if (soft.isResolving || (state.regexes.size === 0 && draft.records.length === 0)) return []
  const regexes = draft.records.length === 0 ? state.regexes : draft.regexes()
  const resolved = Array.from(regexes.keys(), (regex) => draft.resolved(regex))
  if (!isDue(context, resolved, nowMs)) return []
  const image = environment.image()
  const all = [...regexes.keys()]
  return [
    {
      key: JSON.stringify(['consumer', groupId, 'regex']),
      *run() {
        // Set here and not earlier: if the log refuses the records of the heartbeat, this work never starts.
        soft.isResolving = true
        const matches = yield* matchTopics({ regexes: all, image, caller })
        return (endMs) => {
          soft.isResolving = false
          return regexesResolved(context, { matches, image }, endMs)
        }
      },
    },
  ]
}

function isDue({ watch, settings }: GroupContext, all: readonly (ResolvedRegex | undefined)[], nowMs: number): boolean {
  if (all.length === 0) return false
  const resolved = all.filter((each) => each !== undefined)
  const lastMs = resolved.reduce((max, { timestampMs }) => Math.max(max, timestampMs), Number.NEGATIVE_INFINITY)
  // The last resolution may lie in the future, if the clock was set back or another coordinator has another time.
  const isAhead = nowMs < lastMs
  if (!isAhead && nowMs <= lastMs + REFRESH_MS_MIN) return false
  const isIncomplete = resolved.length < all.length
  const isOld = isAhead || nowMs > lastMs + settings().consumerRegexRefreshMs
  return isIncomplete || isOld || resolved.some(({ version }) => version < watch.newTopicsVersion)
}

function regexesResolved(
  { state, environment }: GroupContext,
  { matches, image }: { matches: Matches; image: MetadataImage },
  nowMs: number,
): Step {
  const draft = new GroupDraft(state)
  let hasChanged = false
  for (const [regex, topics] of matches) {
    // Its last subscriber has left in the meantime.
    if (state.regexes.count(regex) === 0) continue
    hasChanged ||= needsNewTarget(state, regex, topics)
    draft.putRegex(regex, { topics, version: image.revision, timestampMs: nowMs })
  }
  if (draft.records.length === 0) return step()
  const hash = metadataHashOf(draft.topicNames(), environment.image())
  if (hasChanged || hash !== state.metadataHash) draft.bumpGroupEpoch(hash)
  return step({ records: draft.records })
}

function needsNewTarget(state: GroupState, regex: string, topics: ReadonlySet<string>): boolean {
  const before = state.resolved.get(regex)?.topics
  if (before !== undefined) return topics.symmetricDifference(before).size > 0
  if (topics.size > 0) return true
  // A member that has replaced its expression by this one still has the topics of the old expression in its target.
  // Other members must get them.
  return state.members.values().some((member) => {
    return member.subscription.regex === regex && state.targetOf(member.memberId).size > 0
  })
}

/** Throws INVALID_REGULAR_EXPRESSION. */
export function checkRegex(regex: string): void {
  compiled(regex)
}

function compiled(regex: string): ClientPattern {
  return clientPattern(regex, 'SubscribedTopicRegex')
}

interface RegexTask {
  readonly regexes: readonly string[]
  readonly image: MetadataImage
  readonly caller: Caller
}

type Matches = ReadonlyMap<string, ReadonlySet<string>>

function* matchTopics({ regexes, image, caller }: RegexTask): Generator<void, Matches> {
  const topics = Array.from(image.topicsByName.values()).filter(({ internal }) => !internal)
  const visible = new Map<string, boolean>()
  const matches = new Map<string, Set<string>>()
  let steps = 0
  for (const regex of regexes) {
    // An earlier version of the library may have accepted an expression that this one refuses. It matches nothing then.
    const pattern = compiledOrNull(regex)
    const matched = new Set<string>()
    const { steps: ownSteps, choices } = patternSize(regex)
    const size = STEPS_MIN + ownSteps + STEPS_PER_CHOICE * choices
    for (const { name } of pattern === null ? [] : topics) {
      steps += size
      if (steps >= STEPS_PER_SLICE) {
        steps = 0
        yield
      }
      if (pattern!.matches(name) && maySee(name)) matched.add(name)
    }
    matches.set(regex, matched)
  }
  return matches

  function maySee(name: string): boolean {
    const known = visible.get(name) ?? caller.mayDescribeTopic(name)
    visible.set(name, known)
    return known
  }
}

function compiledOrNull(regex: string): ClientPattern | null {
  try {
    return compiled(regex)
  } catch (error) {
    if (error instanceof ProtocolError) return null
    throw error
  }
}
