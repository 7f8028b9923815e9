import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { test } from 'node:test'
import { VERSION } from '@ottla/base'
import { TempDirectory } from '../tests/support/temp-directory.ts'
import { releaseProblems } from './release.ts'
import { ROOT } from './test-tiers.ts'

test('the versions of the package, the broker and the chart agree', () => {
  assert.deepEqual(releaseProblems(ROOT, { tag: `v${VERSION}`, changes: '' }), [])
})

test('a release is rejected for each version that differs, and for uncommitted changes', () => {
  using root = new TempDirectory('release')
  mkdirSync(root.of('deploy/helm/ottla'), { recursive: true })
  root.write('package.json', ['{ "version": "0.0.1" }'])
  root.write('deploy/helm/ottla/Chart.yaml', ['appVersion: "0.0.2"'])
  const problems = releaseProblems(root.path, { tag: 'v0.0.3', changes: ' M README.md' })
  assert.match(
    problems.join('\n'),
    /package\.json .*0\.0\.1.*\n.*Chart\.yaml .*0\.0\.2.*\n.*v0\.0\.3.*\n.*\n M README\.md$/,
  )
})
