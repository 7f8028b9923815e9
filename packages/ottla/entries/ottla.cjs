#!/usr/bin/env node
'use strict'

try {
  require('../../../dist/ottla.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
