/**
 * Notifies a state machine's groups when their subscribed topics change. Groups are indexed by topic, so that a change
 * costs nothing for unrelated groups. The groups populate the index as records are applied; the index is not stored in
 * the log.
 */
import type { ImageChange, MetadataImage, TopicChange } from '@ottla/metadata'

/** A listener for changes of subscribed topics. Groups implement this interface. */
export interface TopicWatcher {
  /** Called when a subscribed topic is created or deleted, or its partition count changes. */
  topicsChanged(change: TopicChange): void
}

export class TopicWatch {
  readonly #watchers = new Map<string, Set<TopicWatcher>>()
  #newTopicsVersion: number

  constructor(image: MetadataImage) {
    this.#newTopicsVersion = image.revision
  }

  /**
   * The revision of the last image that added a topic. Regular expressions that were resolved before this revision must
   * be resolved again.
   */
  get newTopicsVersion(): number {
    return this.#newTopicsVersion
  }

  watch(topic: string, watcher: TopicWatcher): void {
    const watchers = this.#watchers.get(topic)
    if (watchers === undefined) this.#watchers.set(topic, new Set([watcher]))
    else watchers.add(watcher)
  }

  unwatch(topic: string, watcher: TopicWatcher): void {
    const watchers = this.#watchers.get(topic)
    watchers?.delete(watcher)
    if (watchers?.size === 0) this.#watchers.delete(topic)
  }

  imageChanged({ image, topics }: ImageChange): void {
    for (const change of topics) {
      const { before, after } = change
      if (after !== undefined && before?.id !== after.id) this.#newTopicsVersion = image.revision
      if (before?.id !== after?.id || before?.partitions.length !== after?.partitions.length) this.#notify(change)
    }
  }

  #notify(change: TopicChange): void {
    for (const watcher of this.#watchers.get(change.name) ?? []) watcher.topicsChanged(change)
  }
}

/** The limit on the changed topics that a group remembers for the event of its next epoch. */
const CHANGED_TOPICS_MAX = 100

export function noteChange(changed: Set<string>, { name }: TopicChange): void {
  if (changed.size < CHANGED_TOPICS_MAX) changed.add(name)
}
