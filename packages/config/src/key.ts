/** The form of a row in the configuration tables, and functions that make rows. */

export type ConfigType = 'boolean' | 'string' | 'int' | 'short' | 'long' | 'double' | 'list' | 'class' | 'password'
export type Importance = 'high' | 'medium' | 'low'
/** Whether the value can be changed while the broker runs: not at all; for one broker; or for one and for all brokers. */
export type UpdateMode = 'read-only' | 'per-broker' | 'cluster-wide'

export interface ConfigKey {
  readonly name: string
  readonly type: ConfigType
  /** As DescribeConfigs shows it; null if there is none. A text, because of Kafka's value 9223372036854775807. */
  readonly defaultValue: string | null
  readonly importance: Importance
  readonly updateMode: UpdateMode
  readonly valid: ValidValues
  /** Whether Kafka refuses to start without it. */
  readonly required: boolean
  /** Whether the value is secret and never returned. */
  readonly sensitive: boolean
  /** Whether DescribeConfigs leaves it out unless it is set. */
  readonly internal: boolean
  /** For a topic's setting: the broker's settings that give its default. The first one that is set wins. */
  readonly brokerSynonyms: readonly BrokerSynonym[]
  /** For a group's setting: the broker's settings that give its default and its limits. */
  readonly defaultFrom?: string
  readonly minFrom?: string
  readonly maxFrom?: string
}

export interface BrokerSynonym {
  readonly name: string
  /** The unit of the broker's setting, if it is not milliseconds like the topic's. */
  readonly unit?: 'minutes' | 'hours'
}

export interface ValidValues {
  /** Inclusive, like `max`. */
  readonly min?: number
  readonly max?: number
  /** Values that are allowed outside of the range. */
  readonly also?: readonly number[]
  readonly oneOf?: readonly string[]
  readonly caseInsensitive?: boolean
  readonly nonEmpty?: boolean
  readonly nonNull?: boolean
  /** Rules for the items of a list. Without them the items are not checked. */
  readonly list?: ListRule
  readonly form?: ValueForm
}

export interface ListRule {
  readonly emptyAllowed: boolean
  readonly nullAllowed: boolean
  readonly itemOneOf?: readonly string[]
}

/** Shapes that need code to be checked: see `values.ts`. */
export type ValueForm =
  | 'host:port list'
  | 'voter list'
  | 'throttled replicas'
  | 'share offset reset'
  | 'client metrics match'

/** The properties of a row besides its name, type and default. */
export interface RowOptions {
  readonly importance?: Importance
  readonly update?: UpdateMode
  readonly valid?: ValidValues
  readonly min?: number
  readonly max?: number
  readonly required?: true
  readonly sensitive?: true
  readonly internal?: true
  readonly from?: readonly (string | BrokerSynonym)[]
  readonly defaultFrom?: string
  readonly minFrom?: string
  readonly maxFrom?: string
}

/** Lists without empty items, as Kafka checks most of its lists. An item that is there twice counts once. */
export const anyItems = { list: { emptyAllowed: true, nullAllowed: false } } as const satisfies ValidValues
export const someItems = { list: { emptyAllowed: false, nullAllowed: false } } as const satisfies ValidValues
export const someItemsOrNull = { list: { emptyAllowed: false, nullAllowed: true } } as const satisfies ValidValues
export const anyItemsOrNull = { list: { emptyAllowed: true, nullAllowed: true } } as const satisfies ValidValues

type Row = (name: string, defaultValue: string | null, options?: RowOptions) => ConfigKey

const row =
  (type: ConfigType): Row =>
  (name, defaultValue, options = {}) => {
    const { importance = 'medium', update = 'read-only', valid = {}, min, max, from = [], ...rest } = options
    const { required = false, sensitive = false, internal = false, ...bounds } = rest
    const range = { ...(min === undefined ? {} : { min }), ...(max === undefined ? {} : { max }) }
    const brokerSynonyms = from.map((synonym) => (typeof synonym === 'string' ? { name: synonym } : synonym))
    return {
      name,
      type,
      defaultValue,
      importance,
      updateMode: update,
      valid: { ...valid, ...range },
      required,
      sensitive,
      internal,
      brokerSynonyms,
      ...bounds,
    }
  }

export const boolean = row('boolean')
export const string = row('string')
export const int = row('int')
export const short = row('short')
export const long = row('long')
export const double = row('double')
export const list = row('list')
export const className = row('class')
/** Always secret. */
export const password: Row = (name, defaultValue, options) =>
  row('password')(name, defaultValue, { ...options, sensitive: true })
