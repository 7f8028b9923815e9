/** Which names a topic may have. Kafka's rules. Pure. */

const NAME_LENGTH_MAX = 249
const LEGAL = /^[a-zA-Z0-9._-]+$/

/** What is wrong with the name, as a sentence; null when it is legal. */
export function topicNameProblem(name: string): string | null {
  if (name === '') return 'Topic name is invalid: the empty string is not allowed'
  if (name === '.' || name === '..') return `Topic name is invalid: '${name}' is not allowed`
  if (name.length > NAME_LENGTH_MAX) return `Topic name is invalid: it is longer than ${NAME_LENGTH_MAX} characters`
  if (!LEGAL.test(name)) {
    return `Topic name "${name}" is invalid: it may hold ASCII letters and digits, '.', '_' and '-' only`
  }
  return null
}

/** Names collide when this is the same: Kafka's metrics turn '.' into '_'. */
export function collisionKey(name: string): string {
  return name.replaceAll('.', '_')
}

/**
 * The name of another topic that collides with this one. Looks up the names that can collide, as they are few: with two dots
 * there are four. Only a name with very many dots is compared with all topics.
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
