/**
 * Two kinds of bugs that Stryker does not plant, and that tables of cases miss most often: an effect that is not awaited, and the wrong
 * clock. Stryker has no plugins for mutators, so run.ts adds these to its internal list.
 */

/** The parts of Babel's Node and NodePath that the mutators read. */
interface SyntaxNode {
  readonly type: string
  readonly name?: string
  readonly argument?: SyntaxNode
  readonly callee?: { readonly property?: SyntaxNode }
}

interface SyntaxPath {
  readonly node: SyntaxNode
  readonly parent: SyntaxNode
}

const OTHER_CLOCK = new Map([
  ['monotonicMs', 'wallMs'],
  ['wallMs', 'monotonicMs'],
])

export const MUTATORS = [
  {
    name: 'DroppedAwait',
    *mutate({ node, parent }: SyntaxPath) {
      if (node.type === 'AwaitExpression' && parent.type === 'ExpressionStatement') yield structuredClone(node.argument)
    },
  },
  {
    name: 'WrongClock',
    *mutate({ node }: SyntaxPath) {
      const name = OTHER_CLOCK.get(node.callee?.property?.name ?? '')
      if (name === undefined) return
      const call = structuredClone(node)
      Object.assign(call.callee!.property!, { name })
      yield call
    },
  },
]
