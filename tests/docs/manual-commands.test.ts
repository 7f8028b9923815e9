/**
 * Checks the manual's commands without running them: `ottla` has each subcommand and option, and none installs an
 * unpublished name.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { test } from 'node:test'
import { buildProgram, type Command } from '@ottla/cli/testing/reference.ts'
import { START_OPTIONS } from '@ottla/server/testing/reference.ts'
import { REPOSITORY } from '../support/processes.ts'

const PAGES = ['*.md', 'docs/**/*.md', '{deploy,examples}/**/README.md', 'packages/*/README.md']
const PROGRAM = buildProgram(async () => {})

/**
 * Matches the shell syntax that precedes a program name. In any other position, as in `chown ottla data`, `ottla` is
 * treated as a command only if a known subcommand follows.
 */
const COMMAND_POSITION = /(^\s*(\$ )?|[|;&(]\s*|\b(npx|bunx|exec|sudo) |\b[A-Z_]+=\S+ )$/
/** Matches a word including its quoted parts, or the shell syntax that ends a command. */
const TOKEN = /(?:"[^"]*"|'[^']*'|[^\s"'|;&<>()#])+|\S/g
const PLACEHOLDER = /^([A-Z]+|…|\.\.\.|\[.*)$/

/** Returns the lines of a page's code blocks, and its inline code. */
function codeOf(markdown: string): string[] {
  return Array.from(markdown.matchAll(/^ *```[^\n]*\n(.*?)^ *```|`([^`]+)`/gms)).flatMap(([, block, inline]) =>
    block === undefined ? inline!.replaceAll('\n', ' ') : block.replaceAll('\\\n', ' ').split('\n'),
  )
}

/** The arguments of each `ottla` command. */
function commandsOf(markdown: string): string[][] {
  return codeOf(markdown).flatMap((line) =>
    Array.from(line.matchAll(/(?<![\w@.-])ottla +(?=[a-z-])/g)).flatMap(({ index, 0: name }) => {
      const tokens: string[] = line.slice(index + name.length).match(TOKEN) ?? []
      const end = tokens.findIndex((token) => /^["'|;&<>()#]$/.test(token))
      // In the output that a page shows, a command may end a sentence.
      const words = (end < 0 ? tokens : tokens.slice(0, end)).map((word) => word.replace(/(?<=\w)\.$/, ''))
      const isCommand = COMMAND_POSITION.test(line.slice(0, index)) || childOf(PROGRAM, words[0]!) !== undefined
      return isCommand ? [words] : []
    }),
  )
}

function childOf(command: Command, word: string): Command | undefined {
  return command.commands.find((child) => child.name() === word)
}

/** Whether the option takes a value; undefined if the command has no such option. */
function takesValue(command: Command, flag: string): boolean | undefined {
  if (flag === '--help' || flag === '-h') return false
  if (command.name() !== 'start')
    return command.options.find(({ long, short }) => [long, short].includes(flag))?.required
  const [, option] = Object.entries(START_OPTIONS).find(([name]) => flag === `--${name}`) ?? []
  return option && option.type === 'string'
}

function problemOf(words: readonly string[]): string | null {
  let command = PROGRAM
  for (let index = 0; index < words.length; index++) {
    const word = words[index]!
    if (/^--?[a-zA-Z]/.test(word)) {
      const flag = word.startsWith('--') ? word.split('=')[0]! : word.slice(0, 2)
      const hasValue = takesValue(command, flag)
      if (hasValue === undefined) return `unknown option ${flag}`
      if (hasValue && flag === word) index++
    } else if (command.commands.length > 0) {
      if (PLACEHOLDER.test(word)) return null
      const child = childOf(command, word)
      if (child === undefined) return `unknown command ${word}`
      command = child
    }
  }
  return null
}

test('the ottla commands in the manual use only valid subcommands and options', (context) => {
  const commands = globSync(PAGES, { cwd: REPOSITORY, exclude: ['**/node_modules'] }).flatMap((page) =>
    commandsOf(readFileSync(join(REPOSITORY, page), 'utf8')).map((words) => ({
      page,
      words,
      problem: problemOf(words),
    })),
  )
  context.diagnostic(`${commands.length} commands`)
  assert.ok(commands.length > 200)
  const wrong = commands.filter(({ problem }) => problem !== null)
  assert.deepEqual(
    wrong.map(({ page, words, problem }) => `${page}: ${problem} in: ottla ${words.join(' ')}`),
    [],
  )
})

/**
 * Matches a command that downloads the name `ottla` from a registry. `npx ottla` runs the command that is already
 * installed.
 */
const REGISTRY_INSTALL =
  /\b(?:(?:npm|pnpm|yarn|bun|deno) (?:global )?(?:install|i|add|dlx)(?: [^\s#&;|]+)* (?:npm:)?ottla(?:@\S+)?|(?:npx|bunx) ottla@\S+)(?!\S)/

/** Returns the pages that call Ottla unpublished. `.ci/publish` looks for the same phrases. */
function unpublishedPages(): string[] {
  const phrases = readFileSync(join(REPOSITORY, '.ci/unpublished.txt'), 'utf8').trim().split(/\r?\n/)
  const pattern = new RegExp(phrases.join('|').replaceAll(' ', '\\s+'))
  return globSync(PAGES, { cwd: REPOSITORY, exclude: ['**/node_modules'] }).filter((page) =>
    pattern.test(readFileSync(join(REPOSITORY, page), 'utf8')),
  )
}

test('the owner’s steps name each page that calls Ottla unpublished', () => {
  const steps = readFileSync(join(REPOSITORY, 'RELEASING.md'), 'utf8')
  const unnamed = unpublishedPages().filter((page) => !steps.includes(`\`${page.replaceAll(sep, '/')}\``))
  assert.deepEqual(unnamed, [])
})

test('while Ottla is unpublished, no page installs its name from a registry, where it could belong to anyone', () => {
  for (const line of ['npm install --global ottla', 'pnpm add zod ottla@1', 'deno add npm:ottla', 'npx ottla@latest'])
    assert.match(line, REGISTRY_INSTALL)
  const pages = globSync(PAGES, { cwd: REPOSITORY, exclude: ['**/node_modules'] })
  const installs = pages.flatMap((page) =>
    codeOf(readFileSync(join(REPOSITORY, page), 'utf8'))
      .filter((line) => REGISTRY_INSTALL.test(line))
      .map((line) => `${page}: ${line}`),
  )
  const unpublished = unpublishedPages()
  if (unpublished.length > 0) assert.deepEqual(installs, [], `Ottla is unpublished, according to ${unpublished}`)
})

test('detects invalid commands in inline code, in pipelines and on continuation lines', () => {
  const page = [
    'Run `ottla topic\nremove t` or `npx ottla topics`, but `ottla group COMMAND --any` is a pattern.',
    '```sh',
    'chown ottla data',
    'echo "a" | ottla produce t -k "--|" -y # ottla is running',
    'docker run ottla start --data d \\',
    '  --port 1',
    'ottla -b host:1 cluster plan --execute',
    'ottla consume t --from -5 --json | jq --raw-output .',
    '```',
  ]
  assert.deepEqual(commandsOf(page.join('\n')).map(problemOf), [
    'unknown command remove',
    'unknown command topics',
    null,
    'unknown option -y',
    'unknown option --port',
    'unknown option --execute',
    null,
  ])
})
