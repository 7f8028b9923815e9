/**
 * Packs this clone and the last release with `npm pack`, and installs each into an empty project, as a user would. Both
 * are cached.
 */
import { createHash } from 'node:crypto'
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { REPOSITORY, succeed } from '../../../../tests/support/processes.ts'
import { commandOf, releases } from '../../../../tests/support/releases.ts'
import { CACHE } from '../paths.ts'

export interface Installed {
  /** The path of the `ottla` command. */
  readonly command: string
  /** Names what was packed. */
  readonly origin: string
}

const NPM_MS_MAX = 600_000
const COMMAND = 'node_modules/.bin/ottla'
/** The files on which the package's code depends. */
const SOURCES = ['package.json', 'package-lock.json', 'packages', ':!packages/bench', ':!*.md', ':!*.test.ts']
const CLONE_CACHE = join(REPOSITORY, 'node_modules/.cache/ottla-bench')

/** The environment variable OTTLA names an installation to use instead. */
export async function installClone(): Promise<Installed> {
  const given = process.env['OTTLA']
  if (given !== undefined) return { command: given, origin: 'given by OTTLA' }
  const project = join(CLONE_CACHE, await sourcesHash())
  if (!existsSync(project)) {
    rmSync(CLONE_CACHE, { recursive: true, force: true })
    await install(project, async () => REPOSITORY)
  }
  const commit = await git(['log', '-1', '--format=%h', '--', ...SOURCES])
  const isChanged = (await git(['status', '--porcelain', '--', ...SOURCES])) !== ''
  return { command: join(project, COMMAND), origin: `commit ${commit}${isChanged ? ' with changes' : ''}` }
}

export async function installLastRelease(): Promise<Installed> {
  const { name, commit } = releases().at(-1)!
  const project = join(CACHE, 'packed', commit)
  if (!existsSync(project)) await install(project, (scratch) => copyOfRelease(commit, scratch))
  return { command: join(project, COMMAND), origin: name }
}

/** Returns the folder of the last release's kafkajs adapter. */
export async function installLastAdapter(): Promise<string> {
  const { commit } = releases().at(-1)!
  const project = join(CACHE, 'packed', `${commit}-kafkajs`)
  if (!existsSync(project))
    await install(project, async (scratch) => join(await copyOfRelease(commit, scratch), 'packages/kafkajs'))
  return join(project, 'node_modules/ottla-kafkajs')
}

/** Packing builds into the clone, which tests share, so it is done in a copy of hard links. */
async function copyOfRelease(commit: string, scratch: string): Promise<string> {
  await succeed('cp', ['-al', join(await commandOf(commit), '../../../..'), join(scratch, 'clone')])
  return join(scratch, 'clone')
}

async function install(project: string, cloneIn: (scratch: string) => Promise<string>): Promise<void> {
  mkdirSync(dirname(project), { recursive: true })
  const scratch = mkdtempSync(`${project}-`)
  try {
    await succeed('npm', ['pack', '--pack-destination', scratch], {
      cwd: await cloneIn(scratch),
      timeoutMs: NPM_MS_MAX,
    })
    const cwd = join(scratch, 'project')
    mkdirSync(cwd)
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
    const args = ['install', '--prefer-offline', '--no-audit', '--no-fund', ...globSync(join(scratch, '*.tgz'))]
    await succeed('npm', args, { cwd, timeoutMs: NPM_MS_MAX })
    // The rename keeps an interrupted installation out of the cache.
    if (!existsSync(project)) renameSync(cwd, project)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

async function sourcesHash(): Promise<string> {
  const files = await git(['ls-files', '--cached', '--others', '--exclude-standard', '--', ...SOURCES])
  const hash = createHash('sha256')
  for (const file of files.split('\n').toSorted()) {
    if (existsSync(join(REPOSITORY, file))) hash.update(file).update(readFileSync(join(REPOSITORY, file)))
  }
  return hash.digest('hex')
}

async function git(args: readonly string[]): Promise<string> {
  return (await succeed('git', args, { cwd: REPOSITORY })).output.toString().trim()
}
