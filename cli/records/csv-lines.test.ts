/** Tests CSV in the forms in which spreadsheets save it, and the fields that are taken from it. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { bufferOf } from '../../base/wire/batch/new-value.ts'
import { parseSchema } from '../../libraries/schemas/formats.ts'
import { type CsvOptions, csvLinesOf } from './csv-lines.ts'
import { fieldReader } from './record-fields.ts'

async function read(file: string | Buffer, options: Partial<CsvOptions> = {}, size = 1000) {
  const bytes = Buffer.from(file)
  const length = Math.ceil(bytes.length / size)
  const chunks = Array.from({ length }, (_, at) => bytes.subarray(at * size, (at + 1) * size))
  const lines: Buffer[] = []
  let problem = ''
  try {
    for await (const more of csvLinesOf(chunks, { notify() {}, ...options }))
      lines.push(...more.lines.map(bufferOf))
  } catch (error) {
    problem = `line ${lines.length + 1}: ${(error as Error).message}`
  }
  return { rows: lines.map(String).filter(Boolean), problem }
}

describe('cli/records/csv-lines', () => {
  it('takes no row of data for the header', async () => {
    const cells = ['7', '-1.5e3', '$12', '50%', '2026-01-02T03:04:05Z', '1/2/26', '5-Jan-2026']
    cells.push('1/2/2026 10:00 AM', '2026-01-02 03:04:05 UTC', 'Fri 02 Jan 2026 03:04:05 GMT')
    cells.push('January 5th 2026', 'Jan 5 2026 10:00AM', '2026年1月5日', '\u22125')
    for (const file of ['ann,paid\n', ...cells.map((cell) => `ann,${cell}\nbob,${cell}\n`)]) {
      const { rows, problem } = await read(file)
      assert.deepEqual(rows, [])
      assert.match(problem, /^line 1: .*--columns.*--header-row/)
      const lines = file.trim().split('\n')
      const all = lines.map((line) => `{"a":"${line.replace(',', '","b":"')}"}`)
      assert.deepEqual(await read(file, { columns: 'a,b' }), { rows: all, problem: '' })
      assert.deepEqual((await read(file, { columns: 'a,b', headerRow: true })).rows, all.slice(1))
      for (const options of [{ headerRow: true }, { keyField: 'ann' }]) {
        const declared = await read(file, options)
        assert.deepEqual([declared.rows.length, declared.problem], [all.length - 1, ''])
      }
    }
    for (const name of 'id,2nd try,Q1 2026,may,ipv4,Decile 1,Marks 2,Novel 3,3T,1st'.split(','))
      assert.equal((await read(`${name}\n1`)).problem, '', name)
  })

  it('blames no header for a row that does not fit --columns', async () => {
    for (const columns of ['a', 'a,b,c', 'a,a', 'a;b']) {
      const { problem } = await read('1,2\n', { columns })
      assert.match(problem, /--columns/)
      assert.doesNotMatch(problem, /header/)
    }
  })

  it('reads the same rows whatever the delimiter, quoting, line ends and encoding', () => {
    const form = fc.record({
      notes: fc.array(fc.string({ unit: fc.constantFrom(...'0a ,;\t|"\\\nž😀') }), {
        minLength: 1,
      }),
      delimiter: fc.constantFrom(',', ';', '\t', '|'),
      end: fc.constantFrom('\n', '\r\n', '\r'),
      encoding: fc.constantFrom(undefined, 'utf8', 'utf16le'),
      isQuoted: fc.boolean(),
      isPadded: fc.boolean(),
      hasHint: fc.boolean(),
      size: fc.integer({ min: 1, max: 50 }),
    })
    return fc.assert(
      fc.property(form, async ({ notes, delimiter, end, encoding, size, ...flags }) => {
        const quoted = (cell: string) =>
          flags.isQuoted || /[,;\t|"\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell
        const table = [['id', 'a, b'], ...notes.map((note) => ['007', note])]
        const rows = flags.isPadded
          ? table.flatMap((row) => [
              ['', '', ''],
              [...row, ''],
            ])
          : table
        const lines = rows.map((row) => row.map(quoted).join(delimiter))
        if (flags.hasHint) lines.unshift(`sep=${delimiter}`)
        const text = lines.join('\n').replaceAll('\n', end)
        const file = encoding ? Buffer.from(`\uFEFF${text}`, encoding) : text
        const expected = notes.map((note) => JSON.stringify({ id: '007', 'a, b': note }))
        assert.deepEqual(await read(file, {}, size), { rows: expected, problem: '' })
      }),
    )
  })

  for (const [row, cause] of [
    ['1', /only 1/],
    ['1,2,3', /column 3/],
    ['1,"2', /not closed/],
    ['1,2"', /stray quote/],
    ['a,b', /repeats the header/],
    ['1,caf\xe9', /--charset/],
  ] as const) {
    it(`names the line of ${row}, and yields those before it if they are many`, async () => {
      const file = Buffer.from(`a,b\r\n\r\n1,"x\r\ny"\r\n${row}\r\n5,6\r\n`, 'latin1')
      const { rows, problem } = await read(file, {}, 4)
      assert.deepEqual(rows, [])
      assert.match(problem, /^line 5: .*whole file again/)
      assert.match(problem, cause)
      const long = await read(Buffer.from(`a,b\n${'1,2\n'.repeat(99)}${row}\n5,6\n`, 'latin1'))
      assert.equal(long.rows.length, 99)
      assert.match(long.problem, /^line 101: (?!.*whole file)/)
    })
  }

  it('reads mixed line ends, layout and a long delimiter, wherever the chunks end', async () => {
    const rows = ['{"a":"1","b":" x"}', '{"a":"2","b":"y"}', '{"a":"3","b":""}']
    for (let size = 1; size < 12; size++) {
      const file = 'a:: b\n"1"::  " x" \r\n2 :: y\r"3"::'
      assert.deepEqual(await read(file, { delimiter: '::' }, size), { rows, problem: '' })
      assert.match((await read('a,b\n"1"2,3\n', {}, size)).problem, /^line 2: .*stray quote/)
    }
    const endless = await read(`a,b\n1,"${'x\n'.repeat(9e6)}`, {}, 1e6)
    assert.match(endless.problem, /^line 2: .*more than 16777216/)
  })

  it('reads long cells, and trims white space outside ASCII', async () => {
    for (const length of [30, 31, 32, 33, 64, 5000]) {
      const b = `${'é'.repeat(length / 2)}${'x'.repeat(length % 2)}"\\`.repeat(3)
      const file = `a, b\n\u00a0à\u3000, "${b.replaceAll('"', '""')}"\n`
      assert.deepEqual(await read(file), { rows: [JSON.stringify({ a: 'à', b })], problem: '' })
    }
  })

  it('rejects a file with a NUL below its header', async () => {
    for (const file of ['a,b\n1,x\0y\n', 'a,b\n1,2\n3,4\0\0']) {
      const { rows, problem } = await read(file)
      assert.deepEqual(rows, [])
      assert.match(problem, /^line 1: the input is not UTF-8 text/)
    }
  })

  it('does not guess the delimiter or the header', async () => {
    assert.match((await read('a;b,c\n1;2,5')).problem, /^line 1: .*--delimiter/)
    assert.deepEqual((await read('a;b,c\n1;2,5', { delimiter: ';' })).rows, [
      '{"a":"1","b,c":"2,5"}',
    ])
    assert.match((await read('a,a\n1,2')).problem, /two columns/)
    for (const file of ['Sales\na,b\n1,2', 'Sales,\na,b\n1,2', 'Sales\na;b\n1;2'])
      assert.match((await read(file)).problem, /^line 2: .*title/)
  })

  it('loads the row numbers of pandas and R, unless a schema has no field for them', async () => {
    const schema = { type: 'record', name: 'R', fields: [{ name: 'sku', type: 'string' }] }
    const parsed = parseSchema({ format: 'AVRO', text: JSON.stringify(schema), imports: [] })
    for (const delimiter of ',;\t|') {
      for (const [text, labels] of [
        [',sku\n0,tea\n', { column1: '0' }],
        ['"","sku"\n"1","tea"\n', { column1: '1' }],
        [',sku\n37,tea\n', { column1: '37' }],
        [',sku\n,tea\n', {}],
      ] as const) {
        const file = text.replaceAll(',', delimiter)
        const rows = [JSON.stringify({ ...labels, sku: 'tea' })]
        // A tab before the only name may be an indent.
        const options = delimiter === '\t' ? { delimiter } : {}
        assert.deepEqual(await read(file, options), { rows, problem: '' })
        const typed = await read(file, { ...options, type: parsed.valueType(undefined) })
        assert.deepEqual(typed, { rows: ['{"sku":"tea"}'], problem: '' })
      }
    }
    assert.match((await read(',column1\n0,tea')).problem, /no name/)
  })

  it('loads a single column whose header is indented with a tab', async () => {
    assert.deepEqual(await read('\tsku\ntea\n'), { rows: ['{"sku":"tea"}'], problem: '' })
    assert.match((await read('\tsku\n0\ttea\n')).problem, /^line 2: .*--delimiter/)
    assert.deepEqual((await read('\ta\tb\n0\t1\t2\n')).rows, ['{"column1":"0","a":"1","b":"2"}'])
  })

  it('does not load a title in any cell of the first row as the header', () => {
    const form = fc.record({
      names: fc.subarray(['sku', '#', '2nd', 'Q1 2026'], { minLength: 2 }),
      at: fc.nat(),
      delimiter: fc.constantFrom(...',;\t|'),
      quote: fc.constantFrom('', '"'),
      size: fc.integer({ min: 1, max: 50 }),
    })
    return fc.assert(
      fc.property(form, async ({ names, at, delimiter, quote, size }) => {
        const title = names.map((_, column) => (column === at % names.length ? 'My title' : ''))
        const file = [title, names, names.map(() => '1')]
          .map((row) => row.map((cell) => quote + cell + quote).join(delimiter))
          .join('\n')
        const { rows, problem } = await read(file, {}, size)
        assert.deepEqual(rows, [])
        assert.match(problem, /^line 2: .*title/)
      }),
    )
  })

  it('asks for the name of a column of row labels that are text', async () => {
    const { rows, problem } = await read('"","mpg","cyl"\n"Mazda RX4",21,6\n')
    assert.deepEqual(rows, [])
    assert.match(problem, /^line 2: column 1 .*name the column/)
  })

  it('names the first line that does not fit a title or a comment', () => {
    const form = fc.record({
      above: fc.constantFrom('Sales', 'Sales,,', '# export', '# by ann, today', '// a,b,c,d'),
      blankCount: fc.nat(2),
      size: fc.integer({ min: 1, max: 50 }),
    })
    return fc.assert(
      fc.property(form, async ({ above, blankCount, size }) => {
        const file = `${above}\n${'\n'.repeat(blankCount)}a,b,c\n1,2,3\n`
        const { rows, problem } = await read(file, {}, size)
        assert.deepEqual(rows, [])
        assert.match(problem, new RegExp(`^line ${2 + blankCount}: .*title or comments`))
      }),
    )
  })

  it('yields no row of a title or comments of several lines, whatever the error is', () => {
    const form = fc.record({
      above: fc.constantFrom('Sales N', 'Sales N,,', '# line N', '# by N, today'),
      count: fc.integer({ min: 2, max: 40 }),
      blankCount: fc.nat(2),
      rest: fc.constantFrom('a,b,c\n1,2,3\n', 'a,b,c', '"a";"b"\n1;2\n', 'a,\xf6,c\n1,2,3\n'),
      size: fc.constantFrom(3, 65_536),
    })
    return fc.assert(
      fc.property(form, async ({ above, count, blankCount, rest, size }) => {
        const lines = Array.from({ length: count }, (_, at) => above.replace('N', `${at}`))
        const file = `${'\n'.repeat(blankCount)}${lines.join('\n')}\n${rest}`
        const { rows, problem } = await read(Buffer.from(file, 'latin1'), {}, size)
        assert.deepEqual(rows, [])
        assert.match(problem, new RegExp(`^line ${1 + blankCount + count}: .*whole file again`))
      }),
    )
  })

  it('sends the rows of a pipe that pauses', async () => {
    const more = Promise.withResolvers<void>()
    const input = (async function* () {
      yield Buffer.from('a,b\n1,2\n3,4\n5')
      await more.promise
    })()
    const lines = csvLinesOf(input, { notify: () => {} })
    assert.match(`${(await lines.next()).value.lines.map(bufferOf)}`, /"a":"1"/)
    more.resolve()
    await lines.return(undefined)
  })

  it('reports the columns, because a comment that fits the table is a valid header', async () => {
    const messages: string[] = []
    await read('# by Ann, today\nid,name\n1,a\n', { notify: (one) => messages.push(one) })
    assert.match(messages.join(), /"# by Ann", "today"/)
  })

  it('names the line of an invalid byte, wherever the chunks end', async () => {
    for (const last of ['\xe9,1', '1,\xe9', '"\xe9",1'])
      for (const end of ['\n', '\r\n', '\r'])
        for (let size = 1; size < 20; size++) {
          const file = Buffer.from(['a,b', '1,2', last, ''].join(end), 'latin1')
          const { rows, problem } = await read(file, {}, size)
          assert.match(`${rows.length} ${problem}`, /^0 line 3: .*--charset/)
          assert.equal((await read(file, { charset: 'windows-1252' }, size)).rows.length, 2)
        }
    assert.deepEqual((await read('a\n\uFFFD')).rows, ['{"a":"\uFFFD"}'])
  })

  it('loads a header and rows that only begin like comments', () => {
    const form = fc.record({
      first: fc.constantFrom('#', '#id', '# of cups', '% change', '--flag', '// path'),
      others: fc.subarray(['name', 'city']),
      cells: fc.array(fc.constantFrom('1', 'tea', '#1001', '# 2', '--'), { minLength: 1 }),
      delimiter: fc.constantFrom(...',;\t|'),
      size: fc.integer({ min: 1, max: 50 }),
    })
    return fc.assert(
      fc.property(form, async ({ first, others, cells, delimiter, size }) => {
        const names = [first, ...others]
        const table = cells.map((cell) => [cell, ...others.map(() => 'x')])
        const file = [names, ...table].map((row) => row.join(delimiter)).join('\n')
        const rows = table.map((row) =>
          JSON.stringify(Object.fromEntries(names.map((name, at) => [name, row[at]]))),
        )
        assert.deepEqual(await read(file, {}, size), { rows, problem: '' })
      }),
    )
  })

  it('reads optional enums and numbers, and the timestamps of spreadsheets', async () => {
    const size = ['null', { type: 'enum', name: 'Size', symbols: ['S'] }]
    const at = { type: 'long', logicalType: 'timestamp-millis' }
    const fields = [
      { name: 'a', type: size },
      { name: 'b', type: at },
    ]
    const optional = { anyOf: [{ type: 'integer' }, { type: 'null' }] }
    for (const [format, schema, cell, json] of [
      ['AVRO', { type: 'record', name: 'R', fields }, '2026-01-02 9:15', '"2026-01-02 09:15"'],
      ['AVRO', { type: 'record', name: 'R', fields }, '1798708500', '"2026-12-31T09:15:00.000Z"'],
      [
        'AVRO',
        { type: 'record', name: 'R', fields },
        '1798708500000',
        '"2026-12-31T09:15:00.000Z"',
      ],
      ['JSON', { properties: { a: { type: 'string', enum: ['S'] } } }, '3', '"3"'],
      ['JSON', { properties: { a: optional, b: optional } }, '3', '3'],
    ] as const) {
      const parsed = parseSchema({ format, text: JSON.stringify(schema), imports: [] })
      const { rows } = await read(`a,b\n,${cell}`, { type: parsed.valueType(undefined) })
      assert.deepEqual(rows, [`{"b":${json}}`])
    }
  })

  it('takes timestamps only in forms that have one meaning', () => {
    const timeOf = (at: unknown) =>
      fieldReader({ timestampField: 'at' })({ value: Buffer.from(JSON.stringify({ at })) })
        .timestampMs
    const ms = Date.UTC(2026, 1, 3, 4)
    const forms = ['2026-02-03 4:00', '2026-02-03 05:00:00.000001+01', '2026-02-03T04:00:00Z']
    for (const at of [...forms, '2026-02-03 04:00:00 UTC', ms, `${ms}`, ms / 1000])
      assert.equal(timeOf(at), ms)
    for (const at of [
      '02/03/2026',
      46_056,
      20_260_203,
      202_602_030_400,
      '2026-02-30',
      '1.77009E+12',
      '',
      undefined,
    ])
      assert.throws(() => timeOf(at), { name: 'UserError' })
  })
})
