/** The assignors that `group.consumer.assignors` may name: Kafka's two built-in assignors, by name or by Java class. */
const PACKAGE = 'org.apache.kafka.coordinator.group.assignor.'
const CLASSES: ReadonlyMap<string, string> = new Map([
  [`${PACKAGE}UniformAssignor`, 'uniform'],
  [`${PACKAGE}RangeAssignor`, 'range'],
])
const NAMES: ReadonlySet<string> = new Set(CLASSES.values())

/** Returns the assignor's name, or null if it is not built in. Ottla cannot load Java classes. */
export function assignorName(item: string): string | null {
  return NAMES.has(item) ? item : (CLASSES.get(item) ?? null)
}

/** The only assignor of streams groups. */
export const STREAMS_ASSIGNOR = 'sticky'
