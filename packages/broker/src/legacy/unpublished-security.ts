/** Brokers of earlier releases do not publish their security settings, but only whether they have an authorizer. */
import { controlsAccess, type MetadataImage } from '@ottla/metadata'

/** Describes the difference between two brokers, or returns an empty text. */
export function authorizerDifference(image: MetadataImage, here: number, there: number): string {
  const [isHere, isThere] = [controlsAccess(image, here), controlsAccess(image, there)]
  return isHere === isThere
    ? ''
    : `authorizer.class.name is set only ${isHere ? 'on this broker' : 'on the other broker'}`
}
