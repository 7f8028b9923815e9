/** The option with which a caller says that its JSON is that of Protobuf's libraries, in which bytes are base64. */
import type { RegisteredSchema } from '@ottla/schemas'

/** Returns the `convert` option of `jsonEncoder`. `message` is null for the schema's first message. */
export async function protobufJsonConversion(
  schema: RegisteredSchema,
  message: string | null,
): Promise<(value: unknown) => unknown> {
  const { base64Bytes, protobufJsonReader } = await import('@ottla/schemas/protobuf-json')
  return protobufJsonReader(schema, { message, bytesOf: base64Bytes })
}
