import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseProperties } from '@ottla/base'
import { TOPIC_KEYS } from '@ottla/config'
import { OWN_SETTINGS } from '@ottla/config/testing/own-settings.ts'
import { manualBlocks } from '../support/manual-blocks.ts'

test('the way back to Apache Kafka excludes each topic setting that Kafka lacks', () => {
  const { code } = manualBlocks().find(({ code }) => code.startsWith('config.properties.exclude'))!
  const patterns = parseProperties(code)[0]!.value.split(/,\s*/)
  const own = OWN_SETTINGS.filter((name) => TOPIC_KEYS.has(name))
  assert.ok(own.includes('write.caching'))
  assert.deepEqual(
    own.filter((name) => !patterns.some((pattern) => new RegExp(`^${pattern}$`).test(name))),
    [],
  )
})
