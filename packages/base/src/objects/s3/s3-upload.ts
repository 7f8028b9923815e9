/** The requests that store an object in S3: PutObject, or a multipart upload. */
import { createHash } from 'node:crypto'
import type {
  CompleteMultipartUploadCommand,
  PutObjectCommand,
  PutObjectCommandInput,
  S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3'
import { isRejection, requiredVersion, type UploadRequest } from '../bucket/bucket-api.ts'
import { md5Of, updateInSlices } from '../bucket/content-hash.ts'
import type { S3Library, S3Location } from './s3-client.ts'
import { isUploadGone as isFinal, rethrow, statusOf } from './s3-failure.ts'

export const UPLOAD_ID_HEADER = 'ottla-upload'
/** Timeout for cleaning up after a failed upload. */
const ABORT_MS_MAX = 10_000

export interface S3Access {
  readonly library: S3Library
  readonly client: S3Client
  readonly location: Pick<S3Location, 'bucket' | 'encryption'>
}

export async function putObject(access: S3Access, upload: UploadRequest, content: Buffer): Promise<string> {
  const { library, client } = access
  const command = new library.PutObjectCommand({ ...targetOf(access, upload), ...conditionsOf(upload), Body: content })
  await signContent(command, content)
  watchAttempts(command, upload)
  const { ETag } = await client.send(command, { abortSignal: upload.signal }).catch(rethrow)
  return requiredVersion(ETag, 'ETag')
}

export async function putMultipart(access: S3Access, upload: UploadRequest): Promise<string> {
  const { library, client, location } = access
  const begin = new library.CreateMultipartUploadCommand(targetOf(access, upload))
  const { UploadId } = await client.send(begin, { abortSignal: upload.signal }).catch(rethrow)
  const begun = { Bucket: location.bucket, Key: upload.key, UploadId }
  try {
    const sent = await upload.sendParts(async ({ index, content, signal }) => {
      const command = new library.UploadPartCommand({ ...begun, PartNumber: index + 1, Body: content })
      await signContent(command, content)
      const { ETag, $metadata } = await upload.persist(
        () => client.send(command, { abortSignal: signal }).catch(rethrow),
        { signal, isFinal },
      )
      return { part: { PartNumber: index + 1, ETag }, wasRetried: ($metadata.attempts ?? 1) > 1 }
    })
    const end = { ...begun, ...conditionsOf(upload), MultipartUpload: { Parts: sent.map(({ part }) => part) } }
    const complete = new library.CompleteMultipartUploadCommand(end)
    watchAttempts(complete, upload)
    const { signal } = upload
    const { ETag } = await upload.persist(() => client.send(complete, { abortSignal: signal }).catch(rethrow), {
      signal,
      isFinal,
    })
    return requiredVersion(ETag, 'ETag')
  } catch (error) {
    // If the abort fails too, `removeUploads` removes the parts later.
    const command = new library.AbortMultipartUploadCommand(begun)
    await client.send(command, { abortSignal: AbortSignal.timeout(ABORT_MS_MAX) }).catch(() => {})
    throw error
  }
}

type Target = Pick<PutObjectCommandInput, 'Bucket' | 'Key' | 'Metadata' | 'ServerSideEncryption' | 'SSEKMSKeyId'>

function targetOf({ location: { bucket, encryption } }: S3Access, { key, id }: UploadRequest): Target {
  return {
    Bucket: bucket,
    Key: key,
    Metadata: { [UPLOAD_ID_HEADER]: id },
    ...(encryption === null ? {} : { ServerSideEncryption: encryption.algorithm }),
    ...(encryption?.key == null ? {} : { SSEKMSKeyId: encryption.key }),
  }
}

function conditionsOf({ condition }: UploadRequest): Pick<PutObjectCommandInput, 'IfNoneMatch' | 'IfMatch'> {
  return {
    ...(condition.onlyIfAbsent ? { IfNoneMatch: '*' } : {}),
    ...(condition.ifMatch === undefined ? {} : { IfMatch: condition.ifMatch }),
  }
}

/**
 * Observes each attempt of the command that stores the object, because the SDK reports only the error of the last one.
 */
function watchAttempts(command: PutObjectCommand | CompleteMultipartUploadCommand, upload: UploadRequest): void {
  // The cast is safe, because the middleware uses neither the input nor the output.
  const { middlewareStack } = command as PutObjectCommand
  middlewareStack.add(
    (next) => (args) =>
      next(args).catch((error: unknown) => {
        if (!isRejection(statusOf(error))) upload.onUnknownOutcome()
        throw error
      }),
    // The SDK's retries are in the same step, with a high priority.
    { step: 'finalizeRequest', priority: 'low', name: 'watchAttempts' },
  )
}

/**
 * Sets the headers with the content's hashes. The SDK then skips its own hashing, which would block the event loop. A
 * bucket with Object Lock requires Content-MD5, although the signature covers the content.
 */
async function signContent(command: PutObjectCommand | UploadPartCommand, content: Uint8Array): Promise<void> {
  const text = (await updateInSlices(createHash('sha256'), content)).digest('hex')
  const md5 = await md5Of(content)
  // The cast is safe, because UploadPartCommand differs from PutObjectCommand only in its input type.
  const { middlewareStack } = command as PutObjectCommand
  middlewareStack.add(
    (next) => (args) => {
      const { headers } = args.request as { readonly headers: Record<string, string> }
      headers['x-amz-content-sha256'] = text
      if (md5 !== undefined) headers['content-md5'] = md5
      return next(args)
    },
    { step: 'build', name: 'signContent' },
  )
}
