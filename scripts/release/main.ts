/**
 * `npm run release` builds the packages `ottla` and `ottla-kafkajs` of the current commit, and checks them from
 * outside: installed into an empty project, `ottla` must pass the smoke program, and `ottla-kafkajs` its package test.
 * On Debian or Ubuntu, it also builds the Debian package. It publishes nothing; .ci/publish does.
 *
 *   main.ts [TAG]     the tag, if given, must match the version
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '@ottla/base'
import { ROOT } from '../test/tiers.ts'
import { buildDebianPackage, canBuildDebianPackage } from './debian-package.ts'

const ADAPTER = './packages/kafkajs'
const CHART = 'deploy/helm/ottla/Chart.yaml'

/** Returns the reasons why the repository at `root` cannot be released. */
export function releaseProblems(
  root: string,
  { tag, changes }: { tag?: string | undefined; changes: string },
): string[] {
  const read = (path: string): string => readFileSync(join(root, path), 'utf8')
  const versions = new Map<string, string | undefined>([['package.json', JSON.parse(read('package.json')).version]])
  if (existsSync(join(root, CHART))) versions.set(CHART, /^appVersion: *["']?([^"'\s]+)/m.exec(read(CHART))?.[1])
  const problems = [...versions]
    .filter(([, version]) => version !== VERSION)
    .map(([path, version]) => `${path} has the version ${version}, but packages/base/src/version.ts has ${VERSION}`)
  if (tag !== undefined && tag !== `v${VERSION}`) problems.push(`the tag is ${tag}, but must be v${VERSION}`)
  if (tag?.endsWith('-dev')) problems.push(`${tag} is a development version: remove the suffix "-dev"`)
  if (changes !== '') problems.push(`these changes are not committed:\n${changes}`)
  return problems
}

function release(tag: string | undefined): number {
  const changes = execFileSync('git', ['status', '--porcelain'], { cwd: ROOT, encoding: 'utf8' }).trimEnd()
  const problems = releaseProblems(ROOT, { tag, changes })
  for (const problem of problems) console.error(`Cannot release: ${problem}`)
  if (problems.length > 0) return 1
  const tarball = `ottla-${VERSION}.tgz`
  const adapter = `ottla-kafkajs-${JSON.parse(readFileSync(join(ROOT, ADAPTER, 'package.json'), 'utf8')).version}.tgz`
  const files = [tarball, adapter, adapter.replace('ottla-', '')]
  const options = { cwd: ROOT, stdio: 'inherit' } as const
  try {
    execFileSync('npm', ['pack', '--silent'], options)
    execFileSync(process.execPath, ['tests/compat/platforms/run.ts', '--package', tarball, 'native'], options)
    execFileSync('npm', ['run', '--silent', 'pack:kafkajs'], options)
    const env = { ...process.env, OTTLA_KAFKAJS_PACKAGE: join(ROOT, adapter) }
    execFileSync(process.execPath, ['--test', 'tests/compat/kafkajs/package.test.ts'], { ...options, env })
    if (canBuildDebianPackage()) files.push(buildDebianPackage(join(ROOT, tarball), { into: ROOT }))
    else console.error('The Debian package was not built, because it needs Linux with dpkg-deb')
  } catch (error) {
    for (const file of files) rmSync(join(ROOT, file), { force: true })
    console.error(`Cannot release: ${(error as Error).message}`)
    return 1
  }
  for (const file of files) {
    const hash = createHash('sha256').update(readFileSync(join(ROOT, file)))
    console.log(`${hash.digest('hex')}  ${file}`)
  }
  return 0
}

if (import.meta.main) process.exitCode = release(process.argv[2])
