// The function of the training run.
const body = JSON.stringify({ items: Array.from({ length: 20 }, (_, count) => ({ sku: `sku-${count}`, title: 'An article', count })) })

exports.handler = async (event) => {
  if (event.body) console.log('received an order')
  return { statusCode: 200, headers: { 'content-type': 'application/json' }, body: event.body ?? body }
}
