/** Generates the JSON from which a user starts a record of a schema. The generators are loaded on first use. */
import type { RegisteredSchema } from '@ottla/schemas'
import type { Sample, SampleOptions } from '@ottla/schemas/samples'

export async function sampleOf(schema: RegisteredSchema, options: SampleOptions): Promise<Sample> {
  return await (await import('@ottla/schemas/samples')).sampleOf(schema, options)
}
