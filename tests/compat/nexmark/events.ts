/**
 * Generates the events of an auction site with the proportions of Nexmark: 2% persons, 6% auctions and 92% bids, in
 * order, at 10,000 events per second of event time. Bids and auctions refer to recent auctions and persons, and mostly
 * to a few hot ids.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { ProducerRecord } from '@ottla/client/producer'

export interface Person {
  readonly id: number
  readonly name: string
  readonly city: string
  readonly state: string
  readonly dateTime: number
}

export interface Auction {
  readonly id: number
  readonly seller: number
  readonly category: number
  readonly dateTime: number
}

export interface Bid {
  readonly auction: number
  readonly bidder: number
  readonly price: number
  readonly dateTime: number
  readonly extra: string
}

/** An event is a person, an auction or a bid. The types omit the fields that no query reads. */
export interface Event {
  readonly person?: Person
  readonly auction?: Auction
  readonly bid?: Bid
}

/** The id of the person and the auction in the closing events. A query is complete when a result has this key. */
export const CLOSING_ID = 0
/**
 * The number of rounds of closing events. Round two closes the windows of round one, and round three closes the windows
 * of a downstream aggregation.
 */
const CLOSING_ROUNDS = 3
export const CLOSING_EVENT_COUNT = 3 * CLOSING_ROUNDS

const START_MS = Date.UTC(2026, 0, 1)
const HOUR_MS = 3_600_000
const EVENTS_PER_MS = 10
/** Each epoch has one person, then three auctions, then bids. */
const [EPOCH_EVENTS, EPOCH_AUCTIONS] = [50, 3]
const FIRST_ID = 1000
const [ACTIVE_PERSONS, ACTIVE_AUCTIONS] = [1000, 100]
/** The interval between hot ids. An id stays hot until the next hot id is created. */
const HOT_INTERVAL = 100
/** An event may refer to one of this many ids that do not exist yet. */
const FUTURE_IDS = 10
const STATES = ['OR', 'ID', 'CA', 'AZ', 'WA', 'WY']
const CITIES = ['Bend', 'Boise', 'Fresno', 'Tucson', 'Tacoma', 'Casper']
const NAMES = ['Ada', 'Ben', 'Cleo', 'Dev', 'Eva', 'Finn', 'Gus', 'Hana']
const FILLER_LENGTH = 4096

export function* generateEvents(count: number, seed: string): Generator<ProducerRecord> {
  const writer = new EventWriter(seededRandom(seed))
  for (let index = 0; index < count; index++) {
    const timestampMs = START_MS + Math.floor(index / EVENTS_PER_MS)
    yield { timestampMs, value: writer.event(index, timestampMs) }
  }
  for (let round = 1; round <= CLOSING_ROUNDS; round++) {
    const dateTime = START_MS + Math.floor(count / EVENTS_PER_MS) + round * HOUR_MS
    const id = CLOSING_ID
    const events: Event[] = [
      { person: { id, name: 'End', city: 'Bend', state: 'OR', dateTime } },
      { auction: { id, seller: id, category: 10, dateTime } },
      { bid: { auction: id, bidder: id, price: 1, dateTime, extra: '' } },
    ]
    for (const event of events) yield { timestampMs: dateTime, value: JSON.stringify(event) }
  }
}

/** Persons, auctions and bids have about 200, 500 and 100 bytes of JSON. */
class EventWriter {
  readonly #random: Random
  readonly #filler: string

  constructor(random: Random) {
    this.#random = random
    this.#filler = String.fromCharCode(...Array.from({ length: FILLER_LENGTH }, () => 97 + this.#random.below(26)))
  }

  event(index: number, timeMs: number): string {
    const [epoch, place] = [Math.floor(index / EPOCH_EVENTS), index % EPOCH_EVENTS]
    if (place === 0) return this.#person(FIRST_ID + epoch, timeMs)
    const person = this.#recentId(epoch, { activeCount: ACTIVE_PERSONS, hotShare: 0.75 })
    const lastAuction = epoch * EPOCH_AUCTIONS + Math.min(place, EPOCH_AUCTIONS) - 1
    if (place <= EPOCH_AUCTIONS) return this.#auction(FIRST_ID + lastAuction, { seller: person, timeMs })
    const auction = this.#recentId(lastAuction, { activeCount: ACTIVE_AUCTIONS, hotShare: 0.5 })
    return `{"bid":{"auction":${auction},"bidder":${person},"price":${this.#price()},"dateTime":${timeMs},"extra":"${this.#text(12)}"}}`
  }

  #person(id: number, dateTime: number): string {
    const place = this.#random.below(STATES.length)
    const name = `${NAMES[this.#random.below(NAMES.length)]} ${this.#text(8)}`
    const contact = { email: `${this.#text(8)}@example.com`, creditCard: this.#text(16), extra: this.#text(28) }
    return JSON.stringify({ person: { id, name, city: CITIES[place], state: STATES[place], dateTime, ...contact } })
  }

  #auction(id: number, { seller, timeMs }: { seller: number; timeMs: number }): string {
    const initialBid = this.#price()
    const terms = { initialBid, reserve: initialBid + this.#price(), expires: timeMs + this.#random.below(1000) }
    const texts = { itemName: this.#text(20), description: this.#text(100), extra: this.#text(200) }
    return JSON.stringify({
      auction: { id, seller, category: 10 + this.#random.below(5), dateTime: timeMs, ...terms, ...texts },
    })
  }

  #recentId(last: number, { activeCount, hotShare }: { activeCount: number; hotShare: number }): number {
    if (this.#random.float() < hotShare) return FIRST_ID + last - (last % HOT_INTERVAL)
    const first = Math.max(0, last - activeCount + 1)
    return FIRST_ID + first + this.#random.below(last - first + 1 + FUTURE_IDS)
  }

  /** Returns a price in cents, evenly distributed over six orders of magnitude. */
  #price(): number {
    return Math.round(100 * 10 ** (6 * this.#random.float()))
  }

  #text(length: number): string {
    const start = this.#random.below(FILLER_LENGTH - length)
    return this.#filler.slice(start, start + length)
  }
}
