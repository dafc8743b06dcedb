//! Tests the rules of the budget.

use super::*;

async fn reserve(memory: &ImportMemory, mebibytes: u64) -> Result<ImportReservation, AdminError> {
    memory.reserve(None, mebibytes * MIB, Instant::now()).await
}

#[tokio::test]
async fn an_import_beyond_the_budget_runs_alone_and_delays_no_small_one() {
    let memory = ImportMemory::new(2_048 * MIB);
    let first = reserve(&memory, 100).await.unwrap();
    assert_eq!(reserve(&memory, 1_200).await.unwrap_err().reason, Reason::Capacity);
    drop(first);
    let _large = reserve(&memory, 1_200).await.unwrap();
    assert_eq!(reserve(&memory, 100).await.unwrap_err().reason, Reason::Capacity);
    reserve(&memory, 1).await.unwrap();
}

#[tokio::test]
async fn an_import_that_can_never_fit_is_rejected_with_the_limit() {
    let error = reserve(&ImportMemory::new(2_048 * MIB), 1_600).await.unwrap_err();
    assert_eq!(error.reason, Reason::Invalid);
    assert!(error.message.contains("about 1600 MiB") && error.message.contains("is 1536 MiB"), "{error:?}");
}
