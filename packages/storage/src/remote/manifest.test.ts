import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatManifest, formatPage, ManifestError, parseManifest, parsePage } from './manifest.ts'

const TURN = async (): Promise<void> => {}

test('reads a manifest of the first release with tiered storage, and adds only a checksum if it has no pages', async () => {
  const text = `{"version":1,"write":"x","leaderEpoch":4,"segments":2}
["00000000000000000000-3-AA.segment",0,0,10,[[2,0],[3,5]],7,8,[100,8,12,0,40]]
["00000000000000000010-4-BB.segment",8,10,20,[[4,10]],-1,9,[100,8,12,24,0]]
`
  const { pages, ...root } = await parseManifest(Buffer.from(text), 'key', TURN)
  assert.deepEqual([pages, root.startOffset], [[], 0])
  const [first, second] = root.segments
  assert.deepEqual(first!.epochs, [
    { epoch: 2, startOffset: 0 },
    { epoch: 3, startOffset: 5 },
  ])
  assert.deepEqual([second!.baseOffset, second!.startOffset, second!.endOffset], [8, 10, 20])
  const written = String(await formatManifest({ ...root, pages: [] }, TURN))
  assert.equal(written.replace(/,"checksum":\d+/, ''), text)
})

test('no single bit flip changes the meaning of a manifest or a page', async () => {
  const sizes = { log: 100, offsetIndex: 8, timeIndex: 12, aborted: 0, producers: 40 }
  const segments = [10, 20].map((startOffset) => ({
    name: `${startOffset}.segment`,
    baseOffset: startOffset,
    startOffset,
    endOffset: startOffset + 10,
    epochs: [{ epoch: 2, startOffset }],
    maxTimestamp: 7,
    retentionTimeMs: 8,
    sizes,
  }))
  const manifest = { write: 'x', leaderEpoch: 4, startOffset: 10, pages: [], segments }
  const pages = [{ name: '10.chapter', segments: segments.slice(0, 1) }]
  for (const [bytes, parse] of [
    [await formatManifest(manifest, TURN), parseManifest],
    [await formatManifest({ ...manifest, segments: [] }, TURN), parseManifest],
    [await formatManifest({ ...manifest, pages }, TURN), parseManifest],
    [await formatPage(segments, TURN), parsePage],
  ] as const) {
    const expected = await parse(bytes, 'key', TURN)
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const damaged = Buffer.from(bytes)
      damaged[bit >> 3]! ^= 1 << (bit & 7)
      const result = await parse(damaged, 'key', TURN).catch((error: unknown) => error)
      if (!(result instanceof ManifestError)) assert.deepEqual(result, expected, String(damaged))
    }
  }
})

const HEAD = '{"version":1,"write":"x","leaderEpoch":1,"segments":1}'
for (const [lines, message] of [
  [['{'], /not valid JSON/],
  [['[]'], /this version/],
  [['{"version":3}'], /this version/],
  [
    ['{"version":2,"write":"x","leaderEpoch":1,"startOffset":0,"chapters":2,"segments":0}', '["a",5]'],
    /a manifest page entry/,
  ],
  [['{"version":1,"write":"x","leaderEpoch":-1,"segments":0}'], /a required field is missing/],
  [[HEAD], /has 0 of 1/],
  [[HEAD, '["a",0,0,0,[],0,0,[1,1,1,1,1]]'], /segment 0/],
  [[HEAD, '["a",0,0,9,[],0,0,[1,1,1,1,1]]', '["b",5,5,9,[],0,0,[1,1,1,1,1]]'], /segment 1/],
] as const) {
  test(`rejects a manifest that ends with ${lines.at(-1)!.slice(0, 60)}`, async () => {
    const parsing = parseManifest(Buffer.from(`${lines.join('\n')}\n`), 'key', TURN)
    await assert.rejects(parsing, (error) => error instanceof ManifestError && message.test(error.message))
  })
}

test('a manifest page with an unknown version is not treated as an empty page', async () => {
  await assert.rejects(parsePage(Buffer.from('{"version":2,"segments":0}\n'), 'key', TURN), /not a manifest page/)
})
