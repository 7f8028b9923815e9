/**
 * Determines durability from a system call trace: when a response started to be sent, were all bytes written to a log
 * also synced?
 *
 * The trace comes from strace with -f and -yy. A call has one line, or two (`<unfinished ...>`, `<... resumed>`) if
 * another thread made a call meanwhile. A thread waits until strace has logged its call, so the lines are in causal
 * order. A sync covers the bytes written before it started, and takes effect when it returns 0.
 */

/** The state at the time when the first byte of a response was written to the socket. */
export interface TracedReply {
  /** The port of the client. */
  readonly clientPort: number
  /** For each log: the bytes that were written at that time, and the bytes that were also synced. */
  readonly written: ReadonlyMap<string, number>
  readonly synced: ReadonlyMap<string, number>
}

/** The calls to trace: all calls that write to files or sockets, and syncs. */
export const TRACED_CALLS = 'fdatasync,fsync,write,writev,pwrite64,pwritev,sendto,sendmsg'

const LINE = /^(\d+) +(?:(\w+)\(\d+<(.*?)>(?=[,) ])(.*)|<\.\.\. (\w+) resumed>(.*))$/
const CLIENT_PORT = /^TCP:\[.*->.*:(\d+)\]$/
const RESULT = /\) += (\d+)$/
const WRITES_AT: ReadonlySet<string> = new Set(['pwrite64', 'pwritev'])
const SYNCS: ReadonlySet<string> = new Set(['fdatasync', 'fsync'])

/** A system call that is in progress. */
interface Call {
  readonly name: string
  readonly target: string
  readonly begun: string
  /** The bytes that were written to the target before the call began. */
  readonly written: number
}

/** Returns the responses in the trace, in the order in which they were sent. */
export function tracedReplies(trace: string): TracedReply[] {
  const replies: TracedReply[] = []
  const state = {
    written: new Map<string, number>(),
    synced: new Map<string, number>(),
    calls: new Map<string, Call>(),
  }
  for (const line of trace.split('\n')) {
    const match = LINE.exec(line)
    if (match === null) continue
    const [, thread = '', name, target = '', rest = '', , resumed = ''] = match
    if (name !== undefined) begin(state, thread, { name, target, begun: rest, replies })
    if (!line.endsWith('<unfinished ...>')) end(state, thread, resumed)
  }
  return replies
}

interface State {
  readonly written: Map<string, number>
  readonly synced: Map<string, number>
  readonly calls: Map<string, Call>
}

function begin(
  { written, synced, calls }: State,
  thread: string,
  call: { name: string; target: string; begun: string; replies: TracedReply[] },
): void {
  const { name, target, begun, replies } = call
  calls.set(thread, { name, target, begun, written: written.get(target) ?? 0 })
  const client = CLIENT_PORT.exec(target)
  if (client === null) return
  replies.push({ clientPort: Number(client[1]), written: new Map(written), synced: new Map(synced) })
}

function end({ written, synced, calls }: State, thread: string, resumed: string): void {
  const call = calls.get(thread)
  if (call === undefined) return
  calls.delete(thread)
  const whole = call.begun.replace(' <unfinished ...>', '') + resumed
  if (SYNCS.has(call.name)) {
    if (whole.endsWith('= 0')) synced.set(call.target, Math.max(call.written, synced.get(call.target) ?? 0))
  } else if (WRITES_AT.has(call.name)) {
    const match = RESULT.exec(whole)
    if (match === null) throw new Error(`Cannot parse the trace: ${call.name}(${whole}`)
    // The end position of the write is not used, because a journal overwrites its zero padding.
    written.set(call.target, (written.get(call.target) ?? 0) + Number(match[1]))
  }
}
