/** The ObjectStore implementation for the Amazon S3 API. */
export type { S3Location } from './s3-client.ts'
export { S3ObjectStore } from './s3-store.ts'
