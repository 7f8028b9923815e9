/** The assignors that `group.consumer.assignors` may name: Kafka's two, by their names or by their Java classes. */
const PACKAGE = 'org.apache.kafka.coordinator.group.assignor.'
const CLASSES: ReadonlyMap<string, string> = new Map([
  [`${PACKAGE}UniformAssignor`, 'uniform'],
  [`${PACKAGE}RangeAssignor`, 'range'],
])
const NAMES: ReadonlySet<string> = new Set(CLASSES.values())

/** The assignor's name; null if it is neither of them, as no Java class can be loaded here. */
export function assignorName(item: string): string | null {
  return NAMES.has(item) ? item : (CLASSES.get(item) ?? null)
}

/** The only assignor of streams groups. */
export const STREAMS_ASSIGNOR = 'sticky'
