/**
 * Defines the content of each page: summary lines on top, and tables whose rows link to other pages. It has no side
 * effects, and the screen decides how much of the content fits.
 */
import { formatIsoTime } from '@ottla/base/time'
import { isUnderReplicated } from '@ottla/insight/cluster'
import { isHealthKnown } from '@ottla/insight/groups'
import type {
  Group,
  GroupProblem,
  GroupSummary,
  Problem,
  RecordRow,
  UnknownReason,
  Verdict,
} from '@ottla/insight/views'
import { missingCoordinatorsText, ONLY_VISIBLE_TOPICS } from '../output/omissions.ts'
import { bytesText, countOf, countText, spanText } from '../output/output.ts'
import { brokerSection } from './broker-section.ts'
import { type Column, type Page, type Row, type Section, textOrDash, UNKNOWN, WIDE } from './page.ts'
import type { ClusterStats, Overview, PageLocation, Reading, TopicStats } from './readings.ts'
import { type Span, type Style, wrapped } from './styled-text.ts'

const HEALTH_STYLES: Readonly<Record<Verdict, Style>> = {
  fine: 'good',
  'catching-up': 'warning',
  behind: 'warning',
  stuck: 'bad',
  stopped: 'bad',
  ahead: 'bad',
}
/** The overview shows at most one problem per this many screen lines. */
const PROBLEM_ROWS = 12

interface RenderContext {
  /** Wall-clock time, for the age of records. */
  readonly nowMs: number
  /** The screen height in lines, or Infinity if it is unlimited. */
  readonly rows: number
}

export function pageOf(reading: Reading, context: RenderContext): Page {
  const { sentences, sections } = contentOf(reading, context)
  const notes = omissionsOf(reading).map((text): Span => ({ text, style: 'dim' }))
  return { sentences: [...sentences, ...notes], sections }
}

/** Returns a sentence for each part that the page's lists and totals may lack. */
export function omissionsOf(reading: Reading): string[] {
  return [
    ...('isPartial' in reading && reading.isPartial === true ? [ONLY_VISIBLE_TOPICS] : []),
    ...('mayOmitGroups' in reading ? [missingCoordinatorsText('groups')] : []),
  ]
}

function contentOf(reading: Reading, { nowMs, rows }: RenderContext): Page {
  switch (reading.page) {
    case 'overview':
      return overviewPage(reading, { nowMs, rows })
    case 'topics':
      return { sentences: [], sections: [topicSection(reading)] }
    case 'groups':
      return { sentences: [], sections: [groupSection(reading.groups)] }
    case 'brokers':
      return { sentences: problemSentences(reading.problems, nowMs), sections: [brokerSection(reading, 'brokers')] }
    case 'topic':
      return topicPage(reading, nowMs)
    case 'group':
      return groupPage(reading.group)
  }
}

function overviewPage(cluster: Overview, context: RenderContext): Page {
  const { groups, groupProblems = [], topics, brokers, hosts } = cluster
  const problems = [...cluster.problems, ...groupProblems].sort(
    (a, b) => Number(a.severity === 'warning') - Number(b.severity === 'warning'),
  )
  const unhealthyCount = (groups ?? []).filter(({ verdict }) => verdict !== null && verdict !== 'fine').length
  const judged = (groups ?? []).filter(isHealthKnown).length
  const isKnown = judged === groups?.length && cluster.mayOmitGroups !== true
  const ofGroups =
    unhealthyCount > 0
      ? `${countOf(unhealthyCount, 'group')} ${isOrAre(unhealthyCount)} behind.`
      : groups === null
        ? 'Consumer group status is unavailable.'
        : `Of ${countOf(groups.length, 'group')}, ${countText(judged)} ${isOrAre(judged)} confirmed to be keeping up.`
  const visible = cluster.isPartial === true ? 'No problems in what you are authorized to see.' : null
  const well: Span =
    isKnown && unhealthyCount === 0
      ? { text: visible ?? 'All systems healthy.', style: visible === null ? 'good' : 'plain' }
      : { text: `${visible ?? 'The cluster is healthy.'} ${ofGroups}`, style: 'warning' }
  const health = problems.length > 0 ? worstProblems(problems, context) : [well]
  const [bytes, records] = [sumOf(topics, 'bytesIn'), sumOf(topics, 'recordsIn')]
  const counts = [countOf(brokers.length, 'broker'), countOf(topics.length, 'topic')]
  if (hosts.length > 1) counts.unshift(countOf(hosts.length, 'host'))
  if (groups !== null) counts.push(countOf(groups.length, 'group'))
  const groupList = {
    ...groupSection(groups ?? []),
    ...(groups === null ? { empty: 'The groups cannot be described.' } : {}),
    ...(groups !== null && visible !== null ? { empty: 'No groups that you are authorized to see.' } : {}),
  }
  return {
    sentences: [...health, { text: `${counts.join(', ')}${arrivalText(bytes, records)}`, style: 'plain' }],
    sections: [topicSection(cluster), groupList, brokerSection(cluster, 'overview')],
  }
}

/**
 * Returns only the most severe problems, to leave space for the tables. The pages of the brokers and the groups have
 * the others.
 */
function worstProblems(problems: readonly (Problem | GroupProblem)[], { nowMs, rows }: RenderContext): Span[] {
  const shown = problems.slice(0, Math.max(1, Math.floor(rows / PROBLEM_ROWS)))
  const others = problems.length - shown.length
  const keys = new Set(problems.slice(shown.length).map(({ kind }) => (kind.startsWith('group-') ? 3 : 4)))
  const more: Span = {
    text: `${countOf(others, 'more problem')}: press ${[...keys].sort().join(' or ')}`,
    style: 'warning',
  }
  return [...problemSentences(shown, nowMs), ...(others === 0 ? [] : [more])]
}

function problemSentences(problems: readonly (Problem | GroupProblem)[], nowMs: number): Span[] {
  const lasting = (sinceMs: number | null) =>
    sinceMs === null ? '' : ` (for ${spanText(Math.max(0, nowMs - sinceMs))})`
  return problems.flatMap(({ severity, sinceMs, message, advice }): Span[] => [
    {
      text: `${severity === 'error' ? 'PROBLEM' : 'Warning'}: ${message}${lasting(sinceMs)}`,
      style: severityStyle(severity),
    },
    { text: advice, style: 'plain' },
  ])
}

function severityStyle(severity: Problem['severity']): Style {
  return severity === 'error' ? 'bad' : 'warning'
}

function topicSection({ topics, isPartial }: ClusterStats): Section {
  return {
    columns: [
      { title: 'TOPIC', width: 0 },
      { title: 'PARTITIONS', width: 10, toTheRight: true, from: WIDE },
      { title: 'SIZE', width: 10, toTheRight: true },
      { title: 'BYTES/S', width: 10, toTheRight: true },
      { title: 'RECORDS/S', width: 10, toTheRight: true },
    ],
    rows: topics.map(({ name, partitions, bytes, bytesIn, recordsIn }) => ({
      key: `topic ${name}`,
      name,
      cells: () => {
        const rates = [textOrDash(bytesIn, bytesText), textOrDash(recordsIn, countText)]
        return [name, countText(partitions), textOrDash(bytes, bytesText), ...rates]
      },
      opens: { page: 'topic', name },
    })),
    empty:
      isPartial === true
        ? 'No topics that you are authorized to see.'
        : 'No topics yet. To create one: ottla topic create NAME',
  }
}

function groupSection(groups: readonly GroupSummary[]): Section {
  return {
    columns: [
      { title: 'GROUP', width: 0 },
      { title: 'STATE', width: 19, from: WIDE },
      { title: 'MEMBERS', width: 7, toTheRight: true },
      { title: 'LAG', width: 13, toTheRight: true },
      { title: 'WAITING', width: 8, toTheRight: true },
      { title: 'VERDICT', width: 11 },
    ],
    rows: groups.map((group) => ({
      key: `group ${group.name}`,
      name: group.name,
      cells: () => [
        group.name,
        group.state,
        textOrDash(group.members, countText),
        textOrDash(group.lag, (lag) => atLeast(countText(lag), group)),
        textOrDash(group.lagSeconds, (seconds) => atLeast(spanText(seconds * 1000), group)),
        isHealthKnown(group) ? healthSpan(group.verdict) : { text: 'unknown', style: 'warning' },
      ],
      opens: { page: 'group', name: group.name },
    })),
    empty: 'No consumer groups.',
  }
}

function topicPage(reading: Extract<Reading, { page: 'topic' }>, nowMs: number): Page {
  const { name, stats, partitions, records } = reading
  const size = stats.bytes === null ? '' : `, ${bytesText(stats.bytes)}`
  const arrival = arrivalText(stats.bytesIn, stats.recordsIn)
  const about = `${countOf(partitions.length, 'partition')}${size}${arrival}`
  const leaderless = partitions.filter(({ leader }) => leader < 0).map(({ partition }) => partition)
  const underReplicated = partitions.filter((one) => one.leader >= 0 && isUnderReplicated(one))
  const sentences: Span[] = [{ text: about, style: 'plain' }]
  if (leaderless.length > 0) sentences.push({ text: `Offline partitions: ${leaderless.join(', ')}`, style: 'bad' })
  if (underReplicated.length > 0) {
    const numbers = underReplicated.map(({ partition }) => partition).join(', ')
    sentences.push({ text: `Under-replicated partitions: ${numbers}`, style: 'warning' })
  }
  return { sentences, sections: [recordSection(name, records, nowMs)] }
}

function recordSection(topic: string, records: readonly RecordRow[] | null, nowMs: number): Section {
  return {
    columns: [
      { title: 'AGE', width: 7, toTheRight: true },
      { title: 'PARTITION', width: 9, toTheRight: true },
      { title: 'OFFSET', width: 16, toTheRight: true, isTight: true },
      { title: 'KEY', width: 20, isTight: true },
      { title: 'VALUE', width: 0 },
    ],
    rows: (records ?? []).map((record) => ({
      key: `${record.partition} ${record.offset}`,
      name: `${record.key.text} ${record.value.text}`,
      cells: () => {
        const { timestampMs, partition, offset, key, value, transaction } = record
        const age = timestampMs < 0 ? UNKNOWN : spanText(Math.max(0, nowMs - timestampMs))
        return [age, String(partition), String(offset), contentSpan(key), markedSpan(contentSpan(value), transaction)]
      },
      opens: { page: 'record', topic, record },
    })),
    empty: records === null ? 'You are not authorized to read this topic.' : 'No records.',
  }
}

function groupPage(group: Group): Page {
  const { verdict, lag, lagSeconds } = group
  const total =
    lag === null
      ? 'lag unknown'
      : lag === 0 && isHealthKnown(group)
        ? 'no lag'
        : `lag ${atLeast(countText(lag), group)}`
  const since =
    lagSeconds === null || lagSeconds === 0 ? '' : `, time lag ${atLeast(spanText(lagSeconds * 1000), group)}`
  const about = `${group.state}, ${countOf(group.members ?? 0, 'member')}; ${total}${since}`
  const sentences: Span[] = [{ text: about, style: 'plain' }]
  if (verdict !== null && isHealthKnown(group))
    sentences.push({ text: HEALTH_TEXTS[verdict], style: HEALTH_STYLES[verdict] })
  for (const [reason, { length }] of Map.groupBy(group.offsets, ({ unknown }) => unknown)) {
    if (reason === undefined) continue
    const why = reason === 'no-commit' && group.members === 0 ? NO_COMMIT_WITHOUT_MEMBERS : UNKNOWN_TEXTS[reason]
    sentences.push({ text: `Unknown in ${countOf(length, 'partition')}: ${why}`, style: 'warning' })
  }
  const clients = new Map(group.memberList.map(({ id, clientId, host }) => [id, `${clientId} ${host}`]))
  const rows = group.offsets
    .toSorted((a, b) => Number(b.lag === null) - Number(a.lag === null) || (b.lag ?? 0) - (a.lag ?? 0))
    .map(({ topic, partition, committed, end, lag: own, memberId, verdict: its, unknown }): Row => {
      const partitionName = `${topic} ${partition}`
      const member = memberId === null ? UNKNOWN : (clients.get(memberId) ?? memberId)
      const offsets = [committed, end, own].map((offset) => textOrDash(offset, countText))
      return {
        key: partitionName,
        name: `${partitionName} ${member}`,
        cells: () => [
          topic,
          String(partition),
          ...offsets,
          unknown === undefined ? healthSpan(its) : { text: 'unknown', style: 'warning' },
          member,
        ],
        opens: { page: 'topic', name: topic },
      }
    })
  return { sentences, sections: [{ columns: OFFSET_COLUMNS, rows, empty: 'The group has no committed offsets.' }] }
}

/** Marks the lag as a lower bound if that of some partitions is unknown. */
function atLeast(lag: string, { unknownPartitions }: GroupSummary): string {
  return `${unknownPartitions === undefined ? '' : '>='}${lag}`
}

const UNKNOWN_TEXTS: Readonly<Record<UnknownReason, string>> = {
  'no-commit':
    'there are records, but no commit. A member may have started at the end, or may be stuck on the first record.',
  'no-leader': 'no leader has reported the end offset.',
  'not-authorized': 'you are not authorized to describe the topic.',
  'no-history': 'the trend needs Read on __consumer_offsets, and share groups have none.',
}

const NO_COMMIT_WITHOUT_MEMBERS = 'there are records, but no commit, so the lag does not count them.'

const OFFSET_COLUMNS: readonly Column[] = [
  { title: 'TOPIC', width: 0 },
  { title: 'PARTITION', width: 9, toTheRight: true },
  { title: 'COMMITTED', width: 13, toTheRight: true, from: WIDE },
  { title: 'END', width: 13, toTheRight: true, from: WIDE },
  { title: 'LAG', width: 13, toTheRight: true },
  { title: 'VERDICT', width: 11 },
  { title: 'MEMBER', width: 40, isTight: true },
]

/** The explanations of a group's health. docs/operate/console.md describes the same states. */
const HEALTH_TEXTS: Readonly<Record<Verdict, string>> = {
  fine: 'Fine: the group is keeping up.',
  'catching-up': 'Catching up: the group is behind, but its lag is decreasing.',
  behind: 'Behind: records arrive faster than the group consumes them. Add members, or make them faster.',
  stuck: 'Stuck: the committed offsets are not advancing. Check the logs of the consumers.',
  stopped: 'Stopped: the group has lag, and no consumer is committing. Start the consumers, or check their logs.',
  ahead: 'Ahead: the group has committed offsets beyond the end. Records were lost, or the topic was recreated.',
}

/** Renders a record's metadata, and its content wrapped to this width. */
export function recordPage({ topic, record }: Extract<PageLocation, { page: 'record' }>, columns: number): Page {
  const { partition, offset, timestampMs, key, value, headers, transaction } = record
  const fields = [
    `partition ${partition}, offset ${offset}, ${formatIsoTime(timestampMs)}`,
    ...(transaction === undefined ? [] : [TRANSACTIONS[transaction]]),
    `key: ${contentSpan(key).text}`,
    ...headers.map(({ name, value: content }) => `header ${name}: ${contentSpan(content).text}`),
  ]
  if (value.cut) {
    const command = `ottla consume ${topic} --partitions ${partition} --from ${offset} --count 1`
    fields.push(`Truncated from ${bytesText(value.bytes)}. For the full record: ${command}`)
  }
  const lines = linesOf(value, columns)
  return {
    sentences: fields.map((text) => ({ text, style: 'plain' })),
    sections: [
      {
        columns: [{ title: 'VALUE', width: 0 }],
        rows: lines.map((line, index) => ({ key: String(index), name: line, cells: () => [line], opens: null })),
        empty: '',
      },
    ],
  }
}

function linesOf(content: RecordRow['value'], columns: number): string[] {
  const { text } = contentSpan(content)
  const isPlain = content.as === 'text' || content.as === 'hex' || content.as === 'null'
  const lines = (isPlain ? text.replaceAll('\t', '  ') : indented(text)).split(/\r?\n/)
  return lines.flatMap((line) => wrapped(line, columns))
}

/** Pretty-prints JSON with one field per line. Names, strings and numbers are preserved as written. */
function indented(json: string): string {
  const parts = /("(?:[^"\\]|\\.)*"?)|\s+|([{[]\s*[}\]])|([{[])|([}\]])|(,)|(:)/g
  let depth = 0
  const line = (): string => `\n${'  '.repeat(depth)}`
  return json.replace(parts, (part, text, empty, open, close, comma, colon) => {
    if (text !== undefined) return part
    if (empty !== undefined) return part.replace(/\s+/, '')
    if (open !== undefined) depth++
    if (close !== undefined) {
      depth = Math.max(0, depth - 1)
      return `${line()}${part}`
    }
    if (colon !== undefined) return ': '
    return open !== undefined || comma !== undefined ? `${part}${line()}` : ''
  })
}

const TRANSACTIONS = {
  aborted: 'Its transaction was aborted: consumers with read_committed do not receive it.',
  open: 'Its transaction was still open: consumers with read_committed do not receive it yet.',
} as const

/** Marks a record of an open or aborted transaction, so that it does not look committed. */
function markedSpan(span: Span, transaction: RecordRow['transaction']): Span {
  return transaction === undefined ? span : { text: `(${transaction}) ${span.text}`, style: 'dim' }
}

function contentSpan({ as, text }: RecordRow['key']): Span {
  if (as === 'null') return { text: 'null', style: 'dim' }
  return as === 'hex' ? { text: `0x${text}`, style: 'plain' } : { text, style: 'plain' }
}

function healthSpan(verdict: Verdict | null): Span {
  return verdict === null ? { text: UNKNOWN, style: 'dim' } : { text: verdict, style: HEALTH_STYLES[verdict] }
}

/** Formats the incoming rates as the suffix of a summary line. Returns an empty string until the rates are known. */
function arrivalText(bytes: number | null, records: number | null): string {
  const known = [
    ...(bytes === null ? [] : [bytesText(Math.round(bytes))]),
    ...(records === null ? [] : [`${countText(records)} records`]),
  ]
  return known.length === 0 ? '' : `; ${known.join(' and ')} per second`
}

/** Returns the sum over all topics, or null if the value is unknown for any topic. */
function sumOf(topics: readonly TopicStats[], metric: 'bytesIn' | 'recordsIn'): number | null {
  return topics.reduce<number | null>((sum, topic) => {
    const value = topic[metric]
    return sum === null || value === null ? null : sum + value
  }, 0)
}

function isOrAre(count: number): string {
  return count === 1 ? 'is' : 'are'
}
