/**
 * Seven Nexmark queries in `ottla/streams`. ../foreign/jvm/Nexmark.java implements the same queries, with
 * byte-identical results.
 */
import { hopping, max, min, type Stream, session, sum, tumbling, type Windowed } from '@ottla/streams'
import type { Bid, Event } from './events.ts'

type Events = Stream<unknown, Event>
type Results = Stream<string, unknown>
type Score = [bidder: number, score: number]

const WINDOW_MS = 10_000
const ADVANCE_MS = 2_000
const DAY_MS = 86_400_000
const NO_GRACE = { grace: 0 }
const STATES = new Set(['OR', 'ID', 'CA'])

export const QUERIES = { q1, q3, q5, q7, q8, q11, q17 }
export type QueryName = keyof typeof QUERIES

/** The results of these queries are the updates of a table, so only the last result for each key is compared. */
export const TABLE_QUERIES: readonly QueryName[] = ['q3', 'q17']

/** Converts the price of each bid to another currency. */
function q1(events: Events): Results {
  return bidsOf(events)
    .keyBy(({ auction }) => String(auction))
    .map((bid) => ({ ...bid, price: Math.floor((bid.price * 908) / 1000) }))
}

/** Finds the sellers of one category in three states, using a foreign-key join. */
function q3(events: Events): Results {
  const sellers = events
    .filter(({ person }) => person !== undefined && STATES.has(person.state))
    .keyBy(({ person }) => person!.id)
    .map(({ person }) => ({ name: person!.name, city: person!.city, state: person!.state }))
    .toTable('sellers')
  return events
    .filter(({ auction }) => auction?.category === 10)
    .keyBy(({ auction }) => auction!.id)
    .map(({ auction }) => auction!.seller)
    .toTable('auctions')
    .join('offers', sellers, { on: (seller) => seller, combine: (_, seller) => seller })
    .updates()
    .keyBy((_, { key }) => String(key))
}

/** Finds the auction with the most bids in each hopping window. */
function q5(events: Events): Results {
  const scores = bidsOf(events)
    .keyBy(({ auction }) => auction)
    .map(() => 1)
    .groupByKey()
    .window(hopping(WINDOW_MS, { advance: ADVANCE_MS, ...NO_GRACE }))
    .count('bids')
    .final()
    .map(({ start, end, value }): Windowed<Score> => ({ start, end, value: [0, value] }))
  return winners(scores, ADVANCE_MS)
}

/**
 * Finds the highest bid in each tumbling window: first for each auction, as a partitioned application must, and then
 * overall.
 */
function q7(events: Events): Results {
  const scores = bidsOf(events)
    .keyBy(({ auction }) => auction)
    .map(({ bidder, price }): Score => [bidder, price])
    .groupByKey()
    .window(tumbling(WINDOW_MS, NO_GRACE))
    .reduce('bids', (best, bid) => (bid[1] > best[1] ? bid : best))
    .final()
  return winners(scores, WINDOW_MS)
}

/** Finds the persons who opened an auction in the window in which they registered, using a stream-stream join. */
function q8(events: Events): Results {
  const entries = events
    .filter(({ bid }) => bid === undefined)
    .keyBy(({ person, auction }) => person?.id ?? auction!.seller)
    .map(({ person, auction }) => ({
      name: person?.name ?? null,
      window: Math.floor((person ?? auction!).dateTime / WINDOW_MS),
    }))
    .repartition('entries')
  const { persons, rest: auctions } = entries.branch({ persons: ({ name }) => name !== null })
  return persons
    .join('openings', auctions, {
      within: WINDOW_MS,
      ...NO_GRACE,
      combine: (person, auction) => (person.window === auction.window ? person.name! : ''),
    })
    .filter((name) => name !== '')
    .groupByKey()
    .window(tumbling(WINDOW_MS, NO_GRACE))
    .reduce('sellers', (first) => first)
    .final()
    .keyBy((_, { key }) => String(key))
    .map(({ start, value }) => ({ start, name: value }))
}

/** Counts the bids in each session of a bidder. */
function q11(events: Events): Results {
  return bidsOf(events)
    .keyBy(({ bidder }) => bidder)
    .map(() => 1)
    .groupByKey()
    .window(session(WINDOW_MS, NO_GRACE))
    .count('sessions')
    .final()
    .keyBy((_, { key }) => String(key))
    .map(({ start, end, value }) => ({ start, end, bids: value }))
}

/** Keeps statistics of the prices for each auction and day. */
function q17(events: Events): Results {
  return bidsOf(events)
    .keyBy(({ auction, dateTime }) => `${auction}/${Math.floor(dateTime / DAY_MS)}`)
    .map(({ price }) => price)
    .groupByKey()
    .aggregate('statistics', {
      low: sum((price) => Number(price < 10_000)),
      medium: sum((price) => Number(price >= 10_000 && price < 1_000_000)),
      high: sum((price) => Number(price >= 1_000_000)),
      min: min((price: number) => price),
      max: max((price: number) => price),
      sum: sum((price: number) => price),
    })
    .updates({ coalesce: true })
    .map((totals) => {
      const bids = totals!.low + totals!.medium + totals!.high
      return { bids, ...totals, average: Math.floor(totals!.sum / bids) }
    })
}

function bidsOf(events: Events): Stream<unknown, Bid> {
  return events.filter(({ bid }) => bid !== undefined).map(({ bid }) => bid!)
}

/** Selects the auction with the highest score in each window. Ties are broken by the lowest id. */
function winners(scores: Stream<number, Windowed<Score>>, advanceMs: number): Results {
  return scores
    .map(({ start, value: [bidder, score] }, { key }) => ({ start, auction: key, bidder, score }))
    .groupBy(({ start }) => start)
    .window(tumbling(advanceMs, NO_GRACE))
    .reduce('winners', (best, one) => ((one.score - best.score || best.auction - one.auction) > 0 ? one : best))
    .final()
    .map(({ value }) => value)
    .keyBy(({ auction }) => String(auction))
}
