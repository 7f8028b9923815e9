/**
 * The events of the audit trail, and their encoding in the Open Cybersecurity Schema Framework (OCSF). No field is
 * meant for a secret or a record. An error is given by its code only, because its message may quote a rejected value.
 */
import { isAddress, VERSION } from '@ottla/base'

export const OCSF_VERSION = '1.3.0'
/** A larger event is stored without the `data` of its resource. */
export const EVENT_BYTES_MAX = 1_000_000

/** The sender of a request. */
export interface Actor {
  /** In the form `type:name`. */
  readonly principal: string
  /** The name of the person, if the token has one. */
  readonly fullName?: string | undefined
  readonly groups?: Iterable<string> | null | undefined
  readonly address: string
  /** 0 if it is unknown. */
  readonly port: number
  readonly clientId: string
  readonly listener: string
}

export interface Resource {
  readonly type: string
  readonly name: string
  readonly uid?: string
  /** What was changed. It must be JSON. */
  readonly data?: object
}

export interface Outcome {
  /** `failure` means that nothing was changed. */
  readonly status: 'success' | 'failure' | 'unknown'
  /** The name of a Kafka error, or an HTTP status. */
  readonly code?: string
}

/** An operation on one resource. */
export interface Action extends Outcome {
  /** The name of a Kafka API, or the method and route of a service. */
  readonly operation: string
  /** Default: `kafka`. */
  readonly service?: string
  readonly activity: 'create' | 'update' | 'delete' | 'read' | 'write' | 'denied'
  readonly resource: Resource
  /** The path of an HTTP request that was denied, if the resource is the topic that it names. */
  readonly route?: string
  /** Set for the denial of a request that is not administrative. Such denials have a budget of their own. */
  readonly isRoutine?: boolean
}

export interface Login {
  /** A SASL mechanism, `TLS` or `HTTP`. */
  readonly mechanism: string
  readonly service?: string
  /** Why the login failed, or null if it succeeded. */
  readonly failure: string | null
}

/** The trail's statement that it is incomplete. */
export interface Gap {
  readonly code: 'EVENTS_LOST' | 'EVENTS_MAY_BE_LOST' | 'EVENTS_NOT_ITEMIZED'
  readonly message: string
  /** The run whose events are missing. */
  readonly run: RunName
}

export interface RunName {
  readonly id: string
  readonly brokerId: number
}

export type Occurrence =
  | { readonly kind: 'action'; readonly actor: Actor; readonly action: Action }
  | { readonly kind: 'login'; readonly actor: Actor; readonly login: Login }
  | { readonly kind: 'gap'; readonly gap: Gap }
  | { readonly kind: 'start' | 'stop' }

export interface AuditEvent {
  readonly what: Occurrence
  readonly timeMs: number
  /** The beginning of the period that the event covers, which ends at `timeMs`. */
  readonly sinceMs?: number
  /** The number of occurrences that the event stands for. Default: 1. Null if it is unknown. */
  readonly count?: number | null
}

/** The place of an event in the trail. */
export interface Origin {
  readonly clusterId: string
  readonly run: RunName
  readonly sequence: number
}

export const SUCCESS: Outcome = { status: 'success' }

/** The errors after which a change may have been made, or may still be made. */
const UNCERTAIN_ERRORS: ReadonlySet<string> = new Set([
  'REQUEST_TIMED_OUT',
  'UNKNOWN_SERVER_ERROR',
  // A coordinator or a leader may have lost its role or its disk after it wrote the change.
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'NOT_LEADER_OR_FOLLOWER',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'KAFKA_STORAGE_ERROR',
])

export function outcomeOf(error: string | null): Outcome {
  if (error === null || error === 'NONE') return SUCCESS
  return { status: UNCERTAIN_ERRORS.has(error) ? 'unknown' : 'failure', code: error }
}

type Enumerated = readonly [id: number, caption: string]

const CLASSES = {
  base: [0, 'Base Event'],
  authentication: [3002, 'Authentication'],
  lifecycle: [6002, 'Application Lifecycle'],
  api: [6003, 'API Activity'],
} as const
const ACTIVITIES = {
  create: [1, 'Create'],
  read: [2, 'Read'],
  update: [3, 'Update'],
  delete: [4, 'Delete'],
  // Not `Create`, so that a query for changes finds no writes of records.
  write: [99, 'Write'],
  denied: [99, 'Denied'],
  start: [3, 'Start'],
  stop: [4, 'Stop'],
} as const
const STATUSES = { unknown: [0, 'Unknown'], success: [1, 'Success'], failure: [2, 'Failure'] } as const
const SEVERITY = { informational: 1, low: 2, medium: 3, high: 4 } as const
const OTHER = 99
/** OCSF's limit. An IPv6 address with a zone can be longer. */
const IP_LENGTH_MAX = 40
const PRODUCT = { name: 'Ottla', vendor_name: 'Ottla', version: VERSION }

export function encodeEvent(event: AuditEvent, origin: Origin): Buffer {
  const bytes = Buffer.from(JSON.stringify(ocsfOf(event, origin)))
  const { what } = event
  if (bytes.length <= EVENT_BYTES_MAX || what.kind !== 'action') return bytes
  const resource = { ...what.action.resource, data: { omitted_bytes: bytes.length } }
  return Buffer.from(
    JSON.stringify(ocsfOf({ ...event, what: { ...what, action: { ...what.action, resource } } }, origin)),
  )
}

function ocsfOf({ what, timeMs, sinceMs, count = 1 }: AuditEvent, { clusterId, run, sequence }: Origin): object {
  return {
    time: timeMs,
    ...fieldsOf(what, run),
    ...(count !== null && { count }),
    ...(sinceMs !== undefined && { start_time: sinceMs, end_time: timeMs }),
    metadata: {
      uid: `${run.id}:${sequence}`,
      correlation_uid: run.id,
      sequence,
      tenant_uid: clusterId,
      log_provider: brokerName(run),
      product: PRODUCT,
      version: OCSF_VERSION,
    },
  }
}

function fieldsOf(what: Occurrence, run: RunName): object {
  switch (what.kind) {
    case 'action': {
      const { actor, action } = what
      const { operation, service = 'kafka', activity, resource, route } = action
      return {
        ...classOf(CLASSES.api, ACTIVITIES[activity]),
        ...statusOf(action),
        api: { operation, service: { name: service } },
        resources: route === undefined ? [resource] : [resource, { type: 'route', name: route }],
        actor: { user: userOf(actor), ...(actor.clientId !== '' && { app_name: actor.clientId }) },
        ...endpointsOf(actor, run),
      }
    }
    case 'login': {
      const { mechanism, service = 'kafka', failure } = what.login
      return {
        ...classOf(CLASSES.authentication, [1, 'Logon']),
        ...statusOf(failure === null ? SUCCESS : { status: 'failure' }),
        ...(failure !== null && { status_detail: failure }),
        user: userOf(what.actor),
        auth_protocol_id: OTHER,
        auth_protocol: mechanism,
        service: { name: service },
        ...endpointsOf(what.actor, run),
      }
    }
    case 'gap': {
      const { code, message, run: affected } = what.gap
      return {
        ...classOf(CLASSES.base, [OTHER, 'Gap']),
        ...statusOf({ status: code === 'EVENTS_MAY_BE_LOST' ? 'unknown' : 'failure', code }),
        severity_id: code === 'EVENTS_NOT_ITEMIZED' ? SEVERITY.medium : SEVERITY.high,
        message,
        unmapped: { broker: affected.brokerId, run: affected.id },
      }
    }
    default:
      return { ...classOf(CLASSES.lifecycle, ACTIVITIES[what.kind]), ...statusOf(SUCCESS), app: PRODUCT }
  }
}

function classOf([classId, className]: Enumerated, [activityId, activityName]: Enumerated): object {
  return {
    category_uid: Math.floor(classId / 1000),
    class_uid: classId,
    class_name: className,
    type_uid: classId * 100 + activityId,
    activity_id: activityId,
    activity_name: activityName,
  }
}

function statusOf({ status, code }: Outcome): object {
  const [id, caption] = STATUSES[status]
  const severity = status === 'success' ? SEVERITY.informational : SEVERITY.low
  return { status_id: id, status: caption, ...(code !== undefined && { status_code: code }), severity_id: severity }
}

function userOf({ principal, fullName, groups }: Actor): object {
  const shown = Array.from(groups ?? [], (name) => ({ name }))
  const isNamed = principal !== `User:${fullName}`
  return { name: principal, ...(isNamed && { full_name: fullName }), ...(shown.length > 0 && { groups: shown }) }
}

function endpointsOf({ address, port, listener }: Actor, run: RunName): object {
  const isIp = isAddress(address) && address.length <= IP_LENGTH_MAX
  return {
    src_endpoint: { [isIp ? 'ip' : 'name']: address, ...(port > 0 && { port }) },
    dst_endpoint: { name: brokerName(run), ...(listener !== '' && { svc_name: listener }) },
  }
}

export function brokerName({ brokerId }: Pick<RunName, 'brokerId'>): string {
  return `broker-${brokerId}`
}
