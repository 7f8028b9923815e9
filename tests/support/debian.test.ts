import assert from 'node:assert/strict'
import { chmodSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { TEST_PACKAGES } from './debian.ts'
import { REPOSITORY, run, succeed } from './processes.ts'
import { TempDirectory } from './temp-directory.ts'

test('tests/guide.md lists the Debian packages that the test runner installs', () => {
  const paragraphs = readFileSync(`${REPOSITORY}tests/guide.md`, 'utf8').split('\n\n')
  const paragraph = paragraphs.find((text) => text.includes('`apt-get`'))!
  const words = Array.from(paragraph.matchAll(/`([^`]+)`/g), ([, word]) => word!)
  assert.deepEqual(
    words.filter((word) => word !== 'apt-get' && !word.startsWith('npm ')),
    TEST_PACKAGES,
  )
})

/**
 * A machine with stand-ins for Debian's commands. `installed` lists its packages, and `calls` records what has changed
 * it. The package `server` has a service, and `syslog-ng-core` conflicts with `rsyslog`.
 */
function machine(directory: TempDirectory, installed: readonly string[]) {
  const [packages, calls] = [directory.write('installed', installed), directory.write('calls', [])]
  const commands = {
    'apt-get': `
      case " $* " in *" syslog-ng-core "*) grep -qx rsyslog ${packages} && conflict=yes;; esac
      case " $* " in *" --simulate "*) [ -z "$conflict" ] || echo 'Remv rsyslog [8]'; exit;; esac
      case " $* " in *" --no-remove "*) [ -z "$conflict" ] || exit 100;; *) [ -z "$conflict" ] || : > ${packages};; esac
      case " $* " in *" server "*) echo server >> ${packages};; esac`,
    'dpkg-query': `
      if [ "$1" = --show ]; then sed 's/^/installed /' ${packages}; exit; fi
      printf '%s\\n' /etc/init.d /etc/init.d/$2 /lib/systemd/system/$2.service /lib/systemd/system/$2@.service /usr/bin/$2`,
    'update-rc.d': `echo "update-rc.d $*" >> ${calls}`,
    'deb-systemd-helper': `echo "deb-systemd-helper $*" >> ${calls}`,
  }
  for (const [name, script] of Object.entries(commands)) chmodSync(directory.write(name, ['#!/bin/sh', script]), 0o755)
  const env = { PATH: `${directory.path}:${process.env['PATH']}` }
  const linesOf = (path: string): string[] => readFileSync(path, 'utf8').split('\n').filter(Boolean)
  return { env, state: () => ({ installed: linesOf(packages), calls: linesOf(calls) }) }
}

const INSTALL = `${import.meta.dirname}/install-packages.sh`

test('an installation disables the services that it has added, and no others', async () => {
  using directory = new TempDirectory('debian')
  const { env, state } = machine(directory, ['rsyslog'])
  await succeed('sh', [INSTALL, 'server'], { env })
  assert.deepEqual(state(), {
    installed: ['rsyslog', 'server'],
    calls: ['update-rc.d server disable', 'deb-systemd-helper disable server.service'],
  })
})

test('an installation fails rather than remove a package', async () => {
  using directory = new TempDirectory('debian')
  const { env, state } = machine(directory, ['rsyslog'])
  assert.equal((await run('sh', [INSTALL, 'syslog-ng-core'], { env })).exitCode, 100)
  assert.deepEqual(state(), { installed: ['rsyslog'], calls: [] })
})

for (const [installed, packages] of [
  ['bash', 'kcat syslog-ng-core syslog-ng-mod-http'],
  ['rsyslog', 'kcat'],
] as const) {
  test(`beside ${installed}, the command for the missing tools installs ${packages}`, async () => {
    using directory = new TempDirectory('debian')
    const { env } = machine(directory, [installed])
    const program = `require('./debian.ts').installCommandFor(['kcat', 'syslog-ng']).then(console.log)`
    const { output } = await succeed(process.execPath, ['--eval', program], { cwd: import.meta.dirname, env })
    assert.equal(`${output}`, `sudo apt-get install --no-install-recommends --no-remove ${packages}\n`)
  })
}
