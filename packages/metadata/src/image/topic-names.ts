/** Kafka's rules for valid topic names. */

const NAME_LENGTH_MAX = 249
const LEGAL = /^[a-zA-Z0-9._-]+$/

/** Returns why the name is invalid, or null if it is valid. */
export function topicNameProblem(name: string): string | null {
  if (name === '') return 'Topic name is invalid: the empty string is not allowed'
  if (name === '.' || name === '..') return `Topic name is invalid: '${name}' is not allowed`
  if (name.length > NAME_LENGTH_MAX) return `Topic name is invalid: it is longer than ${NAME_LENGTH_MAX} characters`
  if (!LEGAL.test(name)) {
    return `Topic name "${name}" is invalid: it may contain only ASCII letters, digits, '.', '_' and '-'`
  }
  return null
}

/**
 * Returns the collision key of a name. Two names collide if their keys are equal, because Kafka's metrics turn '.' into
 * '_'.
 */
export function collisionKey(name: string): string {
  return name.replaceAll('.', '_')
}

/**
 * Returns the name of another topic that collides with this name. There are usually few possible collisions (four for a
 * name with two dots), so each is looked up directly. Only a name with very many dots is compared with all topics.
 */
export function collidingName(name: string, topics: ReadonlyMap<string, unknown>): string | undefined {
  const [first = '', ...parts] = name.split(/[._]/)
  if (2 ** parts.length > topics.size) {
    const key = collisionKey(name)
    return topics.keys().find((other) => other !== name && collisionKey(other) === key)
  }
  let names = [first]
  for (const part of parts) names = names.flatMap((start) => [`${start}.${part}`, `${start}_${part}`])
  return names.find((other) => other !== name && topics.has(other))
}
