/** DescribeAcls, CreateAcls and DeleteAcls (29 to 31), without an authorizer and with one. */

import type { RequestInputOf } from '@ottla/protocol'
import { DescribeAcls } from '@ottla/protocol/apis/29-describe-acls.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { call, type Scenario, scenario } from '../scenario.ts'

export const ALL_ACLS = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}
export const ACL = {
  resourceType: 2,
  resourceName: 'a',
  resourcePatternType: 3,
  principal: 'User:a',
  host: '*',
  operation: 3,
  permissionType: 3,
}

const CREATED = { version: 3 }
const [ANY, MATCH, LITERAL, PREFIXED] = [1, 2, 3, 4]
const [READ, WRITE, ALL] = [3, 4, 2]
const UNKNOWN = 99
const entry = { ...ACL, resourceName: '@a' }
const ENTRIES = [
  entry,
  entry,
  { ...entry, operation: WRITE, host: '10.0.0.1', permissionType: 2 },
  { ...entry, resourcePatternType: PREFIXED, principal: 'User:*' },
  { ...entry, resourceName: '@b', resourceType: 3, operation: WRITE },
]
const filter = { ...ALL_ACLS, resourceNameFilter: '@a' }
const found = (text: Partial<RequestInputOf<typeof DescribeAcls>> = {}) => ({
  ...filter,
  ...text,
})
const created = call(CreateAcls, { creations: ENTRIES }, CREATED)
const removed = call(DeleteAcls, { filters: [filter, { ...filter, resourceNameFilter: '@b' }] }, CREATED)

export const ACLS: readonly Scenario[] = [
  scenario(DescribeAcls, 'entries that filters find', {
    covers: ['15.2', '15.3'],
    profile: 'guarded',
    steps: [
      created,
      ...[
        found(),
        found({ patternTypeFilter: MATCH }),
        found({ patternTypeFilter: MATCH, resourceNameFilter: '@abc' }),
        found({ patternTypeFilter: LITERAL }),
        found({ patternTypeFilter: PREFIXED }),
        found({ resourceTypeFilter: 3 }),
        found({ resourceTypeFilter: 3, resourceNameFilter: '@b' }),
        found({ principalFilter: 'User:a' }),
        found({ principalFilter: 'User:*' }),
        found({ hostFilter: '10.0.0.1' }),
        found({ operation: READ }),
        found({ operation: ALL }),
        found({ permissionType: 2 }),
        found({ operation: UNKNOWN }),
        found({ patternTypeFilter: ANY, permissionType: UNKNOWN }),
      ].map((text) => call(DescribeAcls, text)),
      removed,
      call(DescribeAcls, found()),
      call(DescribeAcls, found({ operation: 0 })),
    ],
  }),
  scenario(CreateAcls, 'good and wrong entries together', {
    covers: ['15.3'],
    profile: 'guarded',
    steps: [
      call(CreateAcls, {
        creations: [
          { ...entry, resourceName: '' },
          { ...entry, resourceType: 4, resourceName: 'mine' },
          { ...entry, principal: 'alice' },
          { ...entry, operation: UNKNOWN },
          { ...entry, permissionType: UNKNOWN },
          entry,
        ],
      }),
      call(DescribeAcls, found(), CREATED),
      call(CreateAcls, { creations: [entry, entry] }),
      call(CreateAcls, { creations: [] }),
      removed,
      call(CreateAcls, { creations: [{ ...entry, operation: 0 }] }),
    ],
  }),
  scenario(DeleteAcls, 'filters that find the same entries', {
    covers: ['15.3'],
    profile: 'guarded',
    steps: [
      created,
      call(DeleteAcls, {
        filters: [
          found({ operation: READ }),
          found(),
          found({ operation: UNKNOWN }),
          found({ resourceNameFilter: '@b', operation: ALL }),
        ],
      }),
      call(DescribeAcls, found(), CREATED),
      removed,
      call(DeleteAcls, { filters: [found({ resourceTypeFilter: 0 })] }),
    ],
  }),
  scenario(DescribeAcls, 'without an authoriser', { covers: ['15.1'], steps: [call(DescribeAcls, ALL_ACLS)] }),
  scenario(CreateAcls, 'without an authoriser', {
    covers: ['15.1'],
    steps: [call(CreateAcls, { creations: [ACL, ACL] }), call(CreateAcls, { creations: [] })],
  }),
  scenario(DeleteAcls, 'without an authoriser', {
    covers: ['15.1'],
    steps: [call(DeleteAcls, { filters: [ALL_ACLS, ALL_ACLS] }), call(DeleteAcls, { filters: [] })],
  }),
]
