/** The English texts of a group's events. The sentences are those of the command line. */
import { blockedText, ENGLISH_EVENTS } from '@ottla/insight/event-text'

export const englishEvents = {
  title: 'Recent events',
  noun: 'events',
  what: 'What',
  times: 'Times',
  when: 'When',
  none: 'No event is known.',
  language: ENGLISH_EVENTS,
  blocked: blockedText,
  unassigned: (topics: string) =>
    `Not assigned to its subscribers: ${topics}. If the members subscribe to different topics, give each application its own group.`,
  removalLoop: (clientId: string) =>
    `Members such as ${clientId} are removed again and again, and the group makes no progress. Its events give the cause.`,
}
