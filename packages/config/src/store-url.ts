/** What the URLs of etcd and PostgreSQL in `metadata.store` have in common. */

/**
 * Thrown for an invalid value. The message is a sentence fragment that gives the reason, and never contains a password.
 */
export class MetadataStoreProblem extends Error {
  override readonly name = 'MetadataStoreProblem'
}

export const HOSTS_MAX = 16

export function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new MetadataStoreProblem('a % is not followed by two hexadecimal digits')
  }
}
