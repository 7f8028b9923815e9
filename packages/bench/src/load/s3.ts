/**
 * Serves an S3 bucket from memory for the soak. The program is a session (generator-session.ts) that prints its port.
 */
import { S3Server } from '@ottla/base/testing/s3-server.ts'

const server = await S3Server.start()
process.stdout.write(`${JSON.stringify({ port: Number(new URL(server.endpoint).port) })}\n`)
process.stdin.resume().on('end', () => process.exit())
