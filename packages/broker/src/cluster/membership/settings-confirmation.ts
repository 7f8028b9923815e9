/**
 * Confirms without the metadata store that this broker has the newest settings. A change is acknowledged only by a
 * broker whose image has it, so if no registered broker knows of a change after this broker's image, none has been
 * acknowledged. A broker that gives no answer may know of one.
 */
import type { MetadataImage } from '@ottla/metadata'
import type { ResponseOf } from '@ottla/protocol'
import type { DescribeRevision } from '@ottla/protocol/apis/10023-describe-revision.ts'

export interface SettingsConfirmationOptions {
  readonly image: MetadataImage
  /** Rejects if the broker does not respond. */
  readonly ask: (brokerId: number) => Promise<ResponseOf<typeof DescribeRevision>>
}

export async function confirmSettings(brokerId: number, { image, ask }: SettingsConfirmationOptions): Promise<boolean> {
  const others = [...image.brokers.keys()].filter((id) => id !== brokerId)
  const responses = await Promise.all(others.map((id) => ask(id).catch(() => null)))
  return responses.every((response) => {
    if (response?.errorCode !== 0) return false
    return (response.settingsRevision < 0 ? response.revision : response.settingsRevision) <= image.revision
  })
}
