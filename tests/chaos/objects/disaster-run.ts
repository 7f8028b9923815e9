/**
 * Runs disaster.ts with three brokers, etcd and SeaweedFS (`micromamba install -c conda-forge seaweedfs`; WEED
 * is the path of its binary). kcat reads the records. Usage: `npm run interop -- disaster`.
 */
import { writeFileSync } from 'node:fs'
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3'
import { useVariables } from '@ottla/base/testing/s3-fixture.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { Child } from '../../support/child.ts'
import { needs } from '../../support/debian.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { recoverFromDisaster } from './disaster.ts'

const credentials = { accessKeyId: 'ottla', secretAccessKey: 'ottla-secret' }
const BUCKET = 'ottla-test'
const SERVICES = ['master', 'volume', 'filer', 's3']

const { skip } = await needs('etcd-server', 'kcat')
if (skip !== undefined) throw new Error(skip)
useVariables({
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
})

using directory = new TempDirectory('seaweed')
const keys = { accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey }
const identities = [{ name: 'ottla', credentials: [keys], actions: ['Admin', 'Read', 'Write', 'List'] }]
writeFileSync(directory.of('s3.json'), JSON.stringify({ identities }))
const ports = await reservePorts(2 * SERVICES.length)
const endpoint = `http://127.0.0.1:${ports[SERVICES.indexOf('s3')]}`
const server = new Child(
  [
    process.env['WEED'] ?? 'weed',
    ...['server', `-dir=${directory.path}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false'],
    ...[
      '-master.volumeSizeLimitMB=256',
      '-volume.max=40',
      '-s3',
      '-s3.port.iceberg=0',
      `-s3.config=${directory.of('s3.json')}`,
    ],
    ...SERVICES.flatMap((name, at) => [
      `-${name}.port=${ports[at]}`,
      `-${name}.port.grpc=${ports[SERVICES.length + at]}`,
    ]),
  ],
  { stdout: 'ignore', stderr: 'ignore', cwd: directory.path },
)
const s3 = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials })
try {
  await waitUntil('the bucket', () =>
    s3.send(new CreateBucketCommand({ Bucket: BUCKET })).then(
      () => ({ found: true }),
      (error: Error) => ({ missing: error.message }),
    ),
  )
  await recoverFromDisaster({
    store: `s3://${BUCKET}/production?endpoint=${endpoint}`,
    replicas: 3,
    lostAfter: 'stated time',
    async start(settings) {
      await using parts = new AsyncDisposableStack()
      const { bootstrap } = parts.use(await BrokerCluster.start({ brokers: 3, settings }))
      const owned = parts.move()
      return { bootstrap, [Symbol.asyncDispose]: () => owned.disposeAsync() }
    },
    async read(bootstrap, { topic, partition }) {
      const place = ['-b', bootstrap, '-t', topic, '-p', `${partition}`, '-o', 'beginning']
      const { output } = await succeed('kcat', [
        '-C',
        ...place,
        '-e',
        '-q',
        '-X',
        'isolation.level=read_committed',
        '-f',
        '%o %s\\n',
      ])
      return `${output}`
        .split('\n')
        .slice(0, -1)
        .map((line) => line.trimEnd())
    },
    print: (text) => void process.stdout.write(`${text}\n`),
  })
} finally {
  s3.destroy()
  await server.kill()
}
