/** The type of a setting definition, and helper functions that create definitions. */

export type ConfigType = 'boolean' | 'string' | 'int' | 'short' | 'long' | 'double' | 'list' | 'class' | 'password'
export type Importance = 'high' | 'medium' | 'low'
/**
 * Whether the value can be changed while the broker runs: not at all, for individual brokers, or both for individual
 * brokers and cluster-wide.
 */
export type UpdateMode = 'read-only' | 'per-broker' | 'cluster-wide'

export interface ConfigKey {
  readonly name: string
  readonly type: ConfigType
  /**
   * The default as DescribeConfigs reports it, or null if there is none. It is a string because Kafka's
   * 9223372036854775807 does not fit into a double.
   */
  readonly defaultValue: string | null
  readonly importance: Importance
  readonly updateMode: UpdateMode
  readonly valid: ValidValues
  /** Whether Kafka fails to start without the setting. */
  readonly required: boolean
  /** Whether the value is secret and never returned. */
  readonly sensitive: boolean
  /** Whether DescribeConfigs omits the setting unless it is set. */
  readonly internal: boolean
  /** For a topic setting: the broker settings that provide its default. The first one that is set takes precedence. */
  readonly brokerSynonyms: readonly BrokerSynonym[]
  /** For a group setting: the broker settings that provide its default and its bounds. */
  readonly defaultFrom?: string
  readonly minFrom?: string
  readonly maxFrom?: string
}

export interface BrokerSynonym {
  readonly name: string
  /** The unit of the broker setting, if it differs from the topic setting's unit of milliseconds. */
  readonly unit?: 'minutes' | 'hours'
}

export interface ValidValues {
  /** The minimum value. Like `max`, it is inclusive. */
  readonly min?: number
  readonly max?: number
  /** Values that are allowed outside of the range. */
  readonly also?: readonly number[]
  readonly oneOf?: readonly string[]
  readonly caseInsensitive?: boolean
  readonly nonEmpty?: boolean
  readonly nonNull?: boolean
  /** Rules for the items of a list. If absent, the items are not validated. */
  readonly list?: ListRule
  readonly form?: ValueForm
}

export interface ListRule {
  readonly emptyAllowed: boolean
  readonly nullAllowed: boolean
  readonly itemOneOf?: readonly string[]
}

/** Formats that need custom validation: see `values.ts`. */
export type ValueForm =
  | 'host:port list'
  | 'voter list'
  | 'origin list'
  | 'signing secret'
  | 'user info'
  | 'host list'
  | 'address list'
  | 'topic pattern list'
  | 'throttled replicas'
  | 'share offset reset'
  | 'client metrics match'

/** The properties of a setting definition other than its name, type and default. */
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

/** Accepts any list without empty items, which is how Kafka validates most lists. Duplicates are ignored. */
export const anyItems = { list: { emptyAllowed: true, nullAllowed: false } } as const satisfies ValidValues
export const someItems = { list: { emptyAllowed: false, nullAllowed: false } } as const satisfies ValidValues
export const someItemsOrNull = { list: { emptyAllowed: false, nullAllowed: true } } as const satisfies ValidValues
export const anyItemsOrNull = { list: { emptyAllowed: true, nullAllowed: true } } as const satisfies ValidValues

type Row = (name: string, defaultValue: string | null, options?: RowOptions) => ConfigKey

/** Returns the function that defines settings of this type. */
export const row =
  (type: ConfigType): Row =>
  (name, defaultValue, options = {}) => {
    const { importance = 'medium', update = 'read-only', valid = {}, min, max, from = [], ...rest } = options
    const { required = false, sensitive = false, internal = false, ...optional } = rest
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
      ...optional,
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
/** Defines a password setting, which is always marked as sensitive. */
export const password: Row = (name, defaultValue, options) =>
  row('password')(name, defaultValue, { ...options, sensitive: true })
