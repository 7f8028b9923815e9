import assert from 'node:assert/strict'
import { test } from 'node:test'
import { controllerOf, deviceNumberOf } from './capped-disk.ts'

test('a device number is split as Linux encodes it', () => {
  assert.equal(deviceNumberOf(0xfe00n), '254:0')
  assert.equal(deviceNumberOf(0x11_0301n), '259:257')
})

test("each version of cgroups has its own limits, and its own line in a process's list", () => {
  const list = '8:pids:/other\n7:blkio:/one\n0::/user.slice/two\n'
  const [one, two] = [controllerOf('254:0', 1), controllerOf('254:0', 2)]
  assert.equal(one.membership.exec(list)?.[1], '/one')
  assert.equal(two.membership.exec(list)?.[1], '/user.slice/two')
  assert.deepEqual(Object.values(one.limits), ['254:0 125000000', '254:0 3000'])
  assert.deepEqual(two.limits, { 'io.max': '254:0 wbps=125000000 wiops=3000' })
})
