import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fit, wrapped } from './styled-text.ts'

for (const wide of ['✅', '⚡', '👍🏽', '👨‍👩‍👧', '🇨🇿', '漢']) {
  test(`${wide} takes two columns and is never split`, () => {
    assert.equal(fit(wide, 2), wide)
    assert.equal(fit(wide, 4), `${wide}  `)
    assert.equal(fit(wide, 4, { toTheRight: true }), `  ${wide}`)
    assert.equal(fit(wide, 1), '…')
    assert.equal(fit(wide.repeat(3), 5), `${wide}${wide}…`)
    assert.equal(fit(wide.repeat(3), 4), `${wide}… `)
    assert.deepEqual(wrapped(wide.repeat(3), 5), [wide.repeat(2), wide])
  })
}

test('a combining accent has zero width and is not split from its base letter', () => {
  assert.equal(fit('e\u0301', 2), 'e\u0301 ')
  assert.equal(fit('e\u0301'.repeat(3), 2), 'e\u0301…')
})

test('escapes control characters before truncating ASCII text with an ellipsis', () => {
  assert.equal(fit('orders', 6), 'orders')
  assert.equal(fit('orders', 5), 'orde…')
  assert.equal(fit('a\nb', 9), 'a\\u000ab ')
})
