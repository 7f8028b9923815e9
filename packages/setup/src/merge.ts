/** Merges the changes of the operator's directory into a file that may have hand edits, part by part. It is pure. */
import { parseProperties } from '@ottla/base'
import { BOOTSTRAP_VARIABLE, BROKER_JAAS, type SystemFile, saslUserIn } from './system-files.ts'

/** A file is the concatenation of the texts of its parts. A comment has no key. */
export interface Part {
  readonly key: string | null
  readonly value: string
  readonly text: string
}

export interface Versions {
  /** What an installation has written. There are several texts after an interrupted one. */
  readonly bases: readonly string[]
  readonly present: string
  readonly offered: string
}

/** The lists have keys. The key of a whole file is empty. */
export interface Merged {
  readonly text: string
  /** The parts that have been taken from the offered text, including the conflicts. */
  readonly changed: readonly string[]
  /** The hand edits that stay, because the offered text has not changed those parts. */
  readonly edited: readonly string[]
  /** The parts that both sides have changed, in different ways. */
  readonly conflicts: readonly string[]
}

export function merge(kind: SystemFile['parts'], { bases, present, offered }: Versions): Merged {
  const byKey = (text: string) => new Map(partsOf(kind, text).map((part) => [part.key, part]))
  const [ours, theirs, earlier] = [byKey(present), byKey(offered), bases.map(byKey)]
  const agreesWith = (side: typeof ours, key: string) => (base: typeof ours) =>
    base.get(key)?.value === side.get(key)?.value
  const isUnedited = (key: string) => earlier.some(agreesWith(ours, key))
  const isUnchanged = (key: string) => earlier.length > 0 && earlier.every(agreesWith(theirs, key))
  const differing = [...new Set([...theirs.keys(), ...ours.keys()])]
    .filter((key) => key !== null)
    .filter((key) => ours.get(key)?.value !== theirs.get(key)?.value)
  const edited = differing.filter((key) => isUnchanged(key))
  const changed = differing.filter((key) => !edited.includes(key))
  // Of a repeated key, only the last part counts.
  const textOf = ({ key, text }: Part, index: number, parts: readonly Part[]): string => {
    if (key === null || !changed.includes(key)) return text
    return parts.findLastIndex((part) => part.key === key) === index ? (theirs.get(key)?.text ?? '') : ''
  }
  const added = changed.filter((key) => !ours.has(key)).map((key) => theirs.get(key)!.text)
  const text = changed.length === 0 ? present : [...partsOf(kind, present).map(textOf), ...added].join('')
  return { text, changed, edited, conflicts: changed.filter((key) => !isUnedited(key)) }
}

export function partsOf(kind: SystemFile['parts'], text: string): Part[] {
  if (kind === undefined) return [{ key: '', value: text, text }]
  const ended = text.endsWith('\n') ? text : `${text}\n`
  return Array.from(ended.matchAll(PARTS[kind].pattern), ([text]) => ({ ...PARTS[kind].read(text), text }))
}

const COMMENT = { key: null, value: '' }

const PARTS = {
  settings: {
    // An odd number of backslashes continues a line, unless it is a comment.
    pattern: /[ \t\f]*[#!][^\n]*\n|(?:[^\\\n]|\\[\s\S])*(?:\n|$(?<=\\\n))/g,
    read(text: string) {
      const [entry] = BOOTSTRAP_VARIABLE.test(text) ? [] : parseProperties(text)
      if (entry === undefined) return COMMENT
      const credentials = entry.key === BROKER_JAAS ? saslUserIn(entry.value) : null
      return { key: entry.key, value: credentials === null ? entry.value.trim() : JSON.stringify(credentials) }
    },
  },
  users: {
    pattern: /[^\n]*\n/g,
    read(text: string) {
      const value = text.trim().replaceAll('"', '')
      const [, mechanism, name] = /^([\w-]+)=.*?\bname=([^,\]]+)/.exec(value) ?? []
      return name === undefined ? COMMENT : { key: `the user ${name} (${mechanism})`, value }
    },
  },
  certificates: {
    pattern: /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?|[^\n]*\n/g,
    read: (text: string) =>
      text.includes('END CERTIFICATE') ? { key: text.replaceAll(/\s/g, ''), value: '' } : COMMENT,
  },
}
