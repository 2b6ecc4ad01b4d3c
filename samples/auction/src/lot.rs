//! A lot and its bids. It holds the money of the best bid until the payout.

use std::time::{Duration, UNIX_EPOCH};

use synod::services::entities::{Collection, Principal, RowPage};
use synod_app::prelude::*;

use crate::user::{User, require};

const BIDS: Collection<u32, String> = Collection::new("bids");

#[derive(Clone, Copy, Default, Wire, Serialize, Deserialize)]
pub enum Category {
    #[default]
    Art,
    Books,
    Clocks,
}

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub struct Item {
    pub title: String,
    pub category: Category,
    /// Minimum of the first bid.
    pub euros: u32,
    /// Duration of the auction.
    pub seconds: u32,
}

/// What every visitor may see of a lot.
#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub struct Listing {
    pub item: Item,
    /// The end, in seconds since 1970.
    pub ends: u64,
    /// The best bid in euros, or 0.
    pub price: u32,
    /// The name of the best bidder.
    pub leader: Option<String>,
    pub is_open: bool,
    pub is_paid: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Lot {
    listing: Listing,
    seller: String,
    buyer: Option<String>,
}

#[derive(Wire, Serialize, Deserialize)]
pub struct Bid {
    user: String,
    name: String,
    euros: u32,
}

#[derive(Serialize, Deserialize)]
pub enum Event {
    Offered { seller: String, item: Item, ends: u64 },
    Raised(Bid),
    Closed,
    Paid,
}

#[entity("lot", gateway)]
impl Lot {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Offered { seller, item, ends } => {
                self.seller = seller;
                self.listing = Listing { item, ends, is_open: true, ..Listing::default() };
            }
            Event::Raised(Bid { user, name, euros }) => {
                (self.buyer, self.listing.leader, self.listing.price) = (Some(user), Some(name), euros);
            }
            Event::Closed => self.listing.is_open = false,
            Event::Paid => self.listing.is_paid = true,
        }
    }

    /// Lists the open lots by category and end.
    #[index]
    pub fn by_category(&self) -> Option<(Category, u64)> {
        self.listing.is_open.then_some((self.listing.item.category, self.listing.ends))
    }

    /// Adds up the best bids on the open lots of each category.
    #[index]
    pub fn by_price(&self) -> Option<(Category, u32)> {
        self.listing.is_open.then_some((self.listing.item.category, self.listing.price))
    }

    /// Gives the item and its price.
    pub fn show(lot: &Live<Self>) -> Result<Listing, String> {
        require(lot.event_number() > 0, "There is no such lot.").map(|()| lot.listing.clone())
    }

    /// Lists the first 100 bids with their bidders' names. A live read goes on to all later ones.
    pub fn bids(lot: &Live<Self>) -> RowPage<u32, String> {
        BIDS.range(..).page(lot, 100)
    }

    /// Puts an item up for auction.
    pub fn offer(lot: &mut Live<Self>, #[caller] seller: Principal, item: Item) -> Result<(), String> {
        require(lot.event_number() == 0, "This lot exists already.")?;
        require(lot.id().len() <= 64, "The id of a lot has at most 64 bytes.")?;
        require(!item.title.trim().is_empty() && item.title.len() <= 240, "A title has 1 to 240 bytes.")?;
        require((1..=7 * 86_400).contains(&item.seconds), "An auction lasts a second to a week.")?;
        let now = lot.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let ends = now + u64::from(item.seconds);
        lot.persist(Event::Offered { seller: seller.id(), item, ends });
        lot.this().pay_out(seller.id(), ends).send("payout", lot);
        Ok(())
    }

    /// Pays your bid and refunds the one before it, in one transaction.
    pub async fn bid(flow: Workflow<Self>, #[caller] bidder: Principal, euros: u32) -> Result<(), StepError> {
        let user = User::at(bidder.id());
        let name = flow.ask("name", user.profile()).await?.name;
        let name = name.ok_or_else(|| StepError::new("Choose a name first."))?;
        let (buyer, price) = flow.change("read", |lot| (lot.buyer.clone(), lot.listing.price)).await?;
        let raise = Self::at(flow.entity_id()).raise(price, Bid { user: bidder.id(), name, euros });
        let refund = buyer.map(|id| User::at(id).deposit(price));
        Ok(flow.transact("pay", (raise, refund, user.withdraw(euros))).await?.map(drop)?)
    }

    pub fn raise(lot: &mut Live<Self>, refunded: u32, bid: Bid) -> Result<(), String> {
        let is_in_time = lot.now() < UNIX_EPOCH + Duration::from_secs(lot.listing.ends);
        require(lot.listing.is_open && is_in_time, "This lot is not open.")?;
        require(bid.user != lot.seller, "You cannot bid on your own lot.")?;
        require(
            bid.euros > lot.listing.price && bid.euros >= lot.listing.item.euros,
            "Your bid is too low.",
        )?;
        require(refunded == lot.listing.price, "Another bid came first. Try again.")?;
        BIDS.put(lot, bid.euros, bid.name.clone());
        lot.persist(Event::Raised(bid));
        Ok(())
    }

    pub async fn pay_out(flow: Workflow<Self>, seller: String, ends: u64) -> Result<(), StepError> {
        // An operator's cancel ends the auction early, and the seller is still paid.
        let _cancelled = flow.sleep_until("wait", UNIX_EPOCH + Duration::from_secs(ends)).await;
        let (flow, this) = (flow.without_cancel(), Self::at(flow.entity_id()));
        flow.change("close", |lot| lot.persist(Event::Closed)).await?;
        let price = flow.change("read", |lot| lot.listing.price).await?;
        flow.transact("pay", (this.mark_paid(), User::at(seller).deposit(price))).await??;
        Ok(())
    }

    pub fn mark_paid(lot: &mut Live<Self>) {
        lot.persist(Event::Paid);
    }
}
