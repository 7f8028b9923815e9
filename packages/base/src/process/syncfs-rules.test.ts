import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSyncfsCheaper, syncfsObjection } from './syncfs-rules.ts'

const TYPES = { ext4: 0xef53, xfs: 0x58465342, fuse: 0x65735546, overlay: 0x794c7630, nfs: 0x6969, v9fs: 0x01021997 }

test('syncfs is trusted on ext4 and XFS, from Linux 5.17 on', () => {
  for (const release of ['5.17.0', '5.17-rc8', '6.1.0-18-amd64', '10.0']) {
    const trusted = Object.entries(TYPES).filter(([, type]) => syncfsObjection(release, type) === null)
    assert.deepEqual(
      trusted.map(([name]) => name),
      ['ext4', 'xfs'],
    )
  }
  for (const release of ['4.4.0', '4.19.0', '5.8.0', '5.16.20', '5', '', 'unknown'])
    assert.match(syncfsObjection(release, TYPES.ext4)!, /Linux 5.17/)
})

test('syncfs is used only if the dirty pages are few for the number of files', () => {
  const cases = [
    { dirty: 60, writeback: 5, files: 2, isCheaper: true },
    { dirty: 60, writeback: 6, files: 2, isCheaper: false },
    { dirty: 500, writeback: 0, files: 1000, isCheaper: true },
    { dirty: 1025, writeback: 0, files: 100_000, isCheaper: false },
  ]
  for (const { dirty, writeback, files, isCheaper } of cases) {
    const meminfo = `MemFree:  9 kB\nDirty:   ${dirty * 1024} kB\nWriteback:   ${writeback * 1024} kB\nWritebackTmp:  0 kB\n`
    assert.equal(isSyncfsCheaper(meminfo, files), isCheaper)
  }
  assert.equal(isSyncfsCheaper('', 1000), false)
})
